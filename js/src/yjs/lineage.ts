/** Tells whether a copy is that of a deleted row, whose key has gone to another. */
import * as Y from 'yjs'
import type { Opened } from './messages.js'

/** What a copy knows of the row that its content belongs to. */
export interface Lineage {
  /** As the server said last. Both are undefined if the copy was never connected. */
  readonly generation?: number | undefined
  readonly marks?: Opened['marks']
  /** The state vector of what the server is known to have stored. */
  readonly saved?: ReadonlyMap<number, number> | undefined
  /** When a copy that was never connected got its first edit. */
  readonly editedAt?: number | undefined
}

/** Whether two marks are from the same columns, and have different values. */
const differ = (a: string | undefined, b: string | undefined) =>
  !!a && !!b && a !== b && a.split(':')[0] === b.split(':')[0]

/**
 * The server's generation counts the reuses that it has seen. For the others, the row must differ
 * and the server must lack what was saved. After a move only the first holds, and after a restore
 * of the database only the second, so both keep their copies.
 */
export function isOfDeletedRow({ generation, marks, saved, editedAt }: Lineage, opened: Opened): boolean {
  const { reusedMsAgo, vector } = opened
  if (generation === undefined) return !!editedAt && !!reusedMsAgo && editedAt < Date.now() - reusedMsAgo
  if ((opened.generation ?? 0) > generation) return true
  const isRecreated = differ(marks?.created, opened.marks?.created)
  if (!saved?.size || !vector) return isRecreated
  if (!isRecreated && !differ(marks?.audience, opened.marks?.audience)) return false
  const stored = Y.decodeStateVector(Uint8Array.from(atob(vector), (byte) => byte.charCodeAt(0)))
  return [...saved].some(([client, clock]) => (stored.get(client) ?? 0) < clock)
}

/** The lineage of a copy that the server has opened for its own row. */
export function afterOpening({ generation = 0, saved }: Lineage, opened: Opened): Lineage {
  return { generation: Math.max(generation, opened.generation ?? 0), marks: opened.marks, saved }
}
