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
  /** Whether the document was empty when this copy first connected, and so has no template. */
  readonly beganEmpty?: boolean | undefined
  /** When a copy that was never connected got its first edit. */
  readonly editedAt?: number | undefined
}

/** Whether two marks are from the same columns, and have different values. */
const differ = (a: string | undefined, b: string | undefined) =>
  !!a && !!b && a !== b && a.split(':')[0] === b.split(':')[0]

/** Whose content a copy has. An `uncertain` one is neither sent nor erased. */
export type Origin = 'this-row' | 'deleted-row' | 'uncertain'

const storedOf = ({ vector }: Opened) =>
  vector ? Y.decodeStateVector(Uint8Array.from(atob(vector), (byte) => byte.charCodeAt(0))) : undefined

/**
 * Judges by the Yjs clients whose edits both sides have. Two documents from one template share all
 * edits of its author, so those prove nothing. Templates in a page's code use the client 0.
 */
function originByHistory({ saved, beganEmpty }: Lineage, stored: Lineage['saved']): Origin {
  const shared = [...(saved ?? [])].filter(([client]) => client !== 0 && stored?.has(client))
  if (shared.length === 0) return 'deleted-row'
  const mayBeTemplate = shared.length === 1 && shared.every(([client, clock]) => stored?.get(client) === clock)
  return mayBeTemplate && !beganEmpty ? 'uncertain' : 'this-row'
}

/**
 * The server's generation counts the reuses that it has seen. For the others, the row must differ
 * and the server must lack what was saved. After a move only the first holds, and after a restore
 * of the database only the second. After both, the history decides.
 */
export function originOf(lineage: Lineage, opened: Opened): Origin {
  const { generation, marks, saved, editedAt } = lineage
  const { reusedMsAgo } = opened
  if (generation === undefined)
    return editedAt && reusedMsAgo && editedAt < Date.now() - reusedMsAgo ? 'deleted-row' : 'this-row'
  const stored = storedOf(opened)
  const isMoved = differ(marks?.audience, opened.marks?.audience)
  if ((opened.generation ?? 0) > generation) {
    // A restore can bring a row back after its key was reused.
    const mayBeRestored = marks?.created && marks.created === opened.marks?.created && !isMoved
    return mayBeRestored ? originByHistory(lineage, stored) : 'deleted-row'
  }
  const isRecreated = differ(marks?.created, opened.marks?.created)
  if (!saved?.size || !stored) return isRecreated ? 'deleted-row' : 'this-row'
  if ([...saved].every(([client, clock]) => (stored.get(client) ?? 0) >= clock)) return 'this-row'
  if (isRecreated) return 'deleted-row'
  return isMoved ? originByHistory(lineage, stored) : 'this-row'
}

/** The lineage of a copy that the server has opened for its own row. */
export function afterOpening({ generation = 0, saved, beganEmpty }: Lineage, opened: Opened): Lineage {
  return {
    generation: Math.max(generation, opened.generation ?? 0),
    marks: opened.marks,
    saved,
    beganEmpty: beganEmpty ?? storedOf(opened)?.size === 0,
  }
}
