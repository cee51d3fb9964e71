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
  /** The random Yjs client ids under which this device has made edits that were saved. */
  readonly authors?: readonly number[] | undefined
  /** When the server last opened the document for this copy. */
  readonly openedAt?: number | undefined
  /** When a copy that was never connected got its first edit. */
  readonly editedAt?: number | undefined
}

/** Whether two marks are from the same columns, and have different values. */
const differ = (a: string | undefined, b: string | undefined) =>
  !!a && !!b && a !== b && a.split(':')[0] === b.split(':')[0]

/**
 * Whether a row still has all marks of a copy. Those from another secret, rule or pattern confirm
 * nothing. A server without marks sends no state vector either, so there is nothing to judge by.
 */
const isConfirmed = (copy: Opened['marks'], row: Opened['marks']) =>
  !row || (['created', 'audience', 'pattern'] as const).every((mark) => !copy?.[mark] || copy[mark] === row[mark])

/**
 * Whose content a copy has. An `uncertain` copy is set aside, and neither sent nor erased. Even
 * after a deletion, the new row may be an undo that has lost its edits.
 */
export type Origin = 'this-row' | 'uncertain'

/** A copy keeps its first authors, whose edits are the last that a restore loses. */
const MAX_AUTHORS = 8

const decode = (vector: string | undefined) =>
  vector ? Y.decodeStateVector(Uint8Array.from(atob(vector), (byte) => byte.charCodeAt(0))) : undefined

/**
 * The row is the same if the server has an edit that this device has made in the copy. Any other
 * edit may be from a template that many rows share, whenever it arrived.
 */
function originByHistory({ authors }: Lineage, stored: Lineage['saved']): Origin {
  return authors?.some((client) => stored?.has(client)) ? 'this-row' : 'uncertain'
}

/** The server's invisible entries in a document have lengths that no real history has. */
const SHORTEST_ENTRY = 2 ** 30

/** Whether a copy has to note the client id that Yjs has drawn for its session. */
export function isNewAuthor({ authors = [], saved }: Lineage, client: number): boolean {
  return !!saved?.has(client) && !authors.includes(client) && authors.length < MAX_AUTHORS
}

/**
 * The server's generation shows the reuses that it has seen. For the others, the row must differ
 * and the server must lack what was saved. After a move only the first holds, and after a restore
 * of the database only the second. After both, the history decides.
 */
export function originOf(lineage: Lineage, opened: Opened, unsaved: boolean): Origin {
  const { generation, marks, saved, editedAt, openedAt } = lineage
  const deletedAt = opened.reusedMsAgo && Date.now() - opened.reusedMsAgo
  if (generation === undefined) return editedAt && deletedAt && editedAt < deletedAt ? 'uncertain' : 'this-row'
  const stored = decode(opened.vector)
  const savedEdits = [...(saved ?? [])].filter(([, clock]) => clock < SHORTEST_ENTRY)
  const isStored = savedEdits.every(([client, clock]) => (stored?.get(client) ?? 0) >= clock)
  const isMoved = differ(marks?.audience, opened.marks?.audience)
  if ((opened.generation ?? 0) > generation) {
    // A copy that has nothing to send is harmless in any row.
    if (opened.presumed) return saved && isStored && !unsaved ? 'this-row' : originByHistory(lineage, stored)
    // A restore can bring a row back after its key was reused.
    const mayBeRestored = marks?.created && marks.created === opened.marks?.created && !isMoved
    // The copy may come from a node that did not know the generation of the new row.
    const mayBeNewer = openedAt && deletedAt && openedAt > deletedAt
    return mayBeRestored || mayBeNewer ? originByHistory(lineage, stored) : 'uncertain'
  }
  // This is no proof of a deletion, because a backfill or a restore can change the time too.
  const isRecreated = differ(marks?.created, opened.marks?.created)
  // The other marks of an edited pattern cannot be compared.
  const isRedeclared = differ(marks?.pattern, opened.marks?.pattern)
  if (savedEdits.length === 0) return isRecreated || isRedeclared ? 'uncertain' : 'this-row'
  if (isStored) return 'this-row'
  if (isRecreated) return 'uncertain'
  return isConfirmed(marks, opened.marks) ? 'this-row' : originByHistory(lineage, stored)
}

/** The lineage of a copy that the server has opened for its own row. */
export function afterOpening({ generation = 0, saved, authors }: Lineage, opened: Opened): Lineage {
  return {
    generation: Math.max(generation, opened.generation ?? 0),
    marks: opened.marks,
    saved,
    authors,
    openedAt: Date.now(),
  }
}
