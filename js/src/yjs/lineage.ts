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
  /** The server's state vector when this copy first connected, which may be that of a template. */
  readonly firstVector?: string | undefined
  /** When the server last opened the document for this copy. */
  readonly openedAt?: number | undefined
  /** When a copy that was never connected got its first edit. */
  readonly editedAt?: number | undefined
}

/** Whether two marks are from the same columns, and have different values. */
const differ = (a: string | undefined, b: string | undefined) =>
  !!a && !!b && a !== b && a.split(':')[0] === b.split(':')[0]

/**
 * Whose content a copy has. `deleted-row` needs a deletion that the server has seen. An `uncertain`
 * copy is neither sent nor erased.
 */
export type Origin = 'this-row' | 'deleted-row' | 'uncertain'

/** The state vector of an empty document, in Base64. */
export const EMPTY_VECTOR = 'AA=='

const decode = (vector: string | undefined) =>
  vector ? Y.decodeStateVector(Uint8Array.from(atob(vector), (byte) => byte.charCodeAt(0))) : undefined

/**
 * The row is the same if both sides have an edit from after the copy's first connection. Earlier
 * ones may be a template that many rows share. Templates in a page's code use the client 0.
 */
function originByHistory({ saved, firstVector }: Lineage, stored: Lineage['saved']): Origin {
  const first = decode(firstVector)
  if (!first || !saved || !stored) return 'uncertain'
  const isProof = ([client, clock]: [number, number]) =>
    client !== 0 && Math.min(clock, stored.get(client) ?? 0) > (first.get(client) ?? 0)
  return [...saved].some(isProof) ? 'this-row' : 'uncertain'
}

/**
 * The server's generation shows the reuses that it has seen. For the others, the row must differ
 * and the server must lack what was saved. After a move only the first holds, and after a restore
 * of the database only the second. After both, the history decides.
 */
export function originOf(lineage: Lineage, opened: Opened): Origin {
  const { generation, marks, saved, editedAt, openedAt } = lineage
  const deletedAt = opened.reusedMsAgo && Date.now() - opened.reusedMsAgo
  if (generation === undefined) return editedAt && deletedAt && editedAt < deletedAt ? 'deleted-row' : 'this-row'
  const stored = decode(opened.vector)
  const isMoved = differ(marks?.audience, opened.marks?.audience)
  if ((opened.generation ?? 0) > generation) {
    // A restore can bring a row back after its key was reused.
    const mayBeRestored = marks?.created && marks.created === opened.marks?.created && !isMoved
    // The copy may come from a node that did not know the generation of the new row.
    const mayBeNewer = openedAt && deletedAt && openedAt > deletedAt
    return mayBeRestored || mayBeNewer ? originByHistory(lineage, stored) : 'deleted-row'
  }
  // This is no proof of a deletion, because a backfill or a restore can change the time too.
  const isRecreated = differ(marks?.created, opened.marks?.created)
  if (!saved?.size) return isRecreated ? 'uncertain' : 'this-row'
  if ([...saved].every(([client, clock]) => (stored?.get(client) ?? 0) >= clock)) return 'this-row'
  if (isRecreated) return 'uncertain'
  return isMoved ? originByHistory(lineage, stored) : 'this-row'
}

/** The lineage of a copy that the server has opened for its own row. */
export function afterOpening({ generation = 0, saved, firstVector }: Lineage, opened: Opened): Lineage {
  return {
    generation: Math.max(generation, opened.generation ?? 0),
    marks: opened.marks,
    saved,
    firstVector: firstVector ?? opened.vector,
    openedAt: Date.now(),
  }
}
