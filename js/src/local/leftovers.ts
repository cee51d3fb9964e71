import { TidewireError } from '../util/error.js'
import { type DiskOptions, kept, leftFor, nameOf, openDisk, recalled } from './disk.js'
import { added, answered, isRow, parsed, type Result, type Row, type Rows, textOf, waits } from './outbox-rows.js'

/** Says that a stored write was discarded or, with `clearedAt`, all writes made until then. */
export interface Tombstone {
  readonly key: string
  readonly clearedAt?: number
}

const isTombstone = (entry: unknown): entry is Tombstone =>
  !!entry && typeof entry === 'object' && 'key' in entry && !('name' in entry)

/**
 * What became of a write that storage still has as pending. It has no `key`, because older tabs
 * would take it for a tombstone.
 */
interface Outcome extends Pick<Row, 'done' | 'error'> {
  readonly outcomeOf: string
}

const isOutcome = (entry: unknown): entry is Outcome => !!entry && typeof entry === 'object' && 'outcomeOf' in entry

/** The outcomes that storage lacks. Dependents of a failed write fail again by themselves. */
export function unstoredOutcomes(rows: Rows, stored: Rows): readonly Outcome[] {
  const pending = new Set(stored.filter(waits).map(({ key }) => key))
  return rows
    .filter((row) => pending.has(row.key) && !waits(row) && !row.follows)
    .map((row) => {
      const { done, error } = JSON.parse(textOf(row)) as Row
      return { outcomeOf: row.key, ...(done && { done }), ...(error && { error }) }
    })
}

type Correct = Parameters<typeof answered>[4]

function withOutcomes(rows: Rows, outcomes: readonly Outcome[], correct: Correct): Rows {
  const results = new Map<string, Result>()
  for (const { outcomeOf, done, error } of outcomes) {
    if (error) results.set(outcomeOf, { no: new TidewireError(error.code, { ...error, cause: error.message }) })
    else if (done) results.set(outcomeOf, { done: done.answer })
  }
  const batch = rows.filter((row) => waits(row) && results.has(row.key))
  const ordered = batch.map(({ key }) => results.get(key) as Result)
  return batch.length ? answered(rows, batch, ordered, Date.now(), correct) : rows
}

/** Whether earlier pages may have left writes to send. It does not open their outbox. */
export async function hasWaitingWrites(options: DiskOptions): Promise<boolean> {
  if (leftFor(nameOf(options)).length) return true
  const disk = openDisk(options)
  const texts = await disk._run('outbox', (shelf) => shelf._all()).catch(() => [])
  disk._close()
  return texts.map(([, text = '']) => parsed(text)).some((row) => row && waits(row))
}

/** Reads the changes that closing pages left in localStorage for an outbox. */
export function readLeftovers(name: string, correct: Correct) {
  const left = leftFor(name)
  const entries = left.flatMap(([key]) => recalled(key))
  const tombstones = entries.filter(isTombstone)
  return {
    _apply(rows: Rows): Rows {
      if (!entries.length) return rows
      return entries
        .filter(isRow)
        .reduce(added, withOutcomes(rows, entries.filter(isOutcome), correct))
        .filter((row) => !tombstones.some(({ key, clearedAt = 0 }) => key === row.key || row.at <= clearedAt))
    },

    /** Removes what was read. Tombstones stay until they have been applied to storage. */
    _remove(stored: boolean): void {
      for (const [key, text] of leftFor(name)) {
        // A page may have left something else meanwhile.
        if (!left.flat().includes(text)) continue
        const rest = stored ? [] : recalled(key).filter(isTombstone)
        kept(key, rest[0] && JSON.stringify(rest))
      }
    },
  }
}
