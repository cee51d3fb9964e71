import { TidewireError } from '../util/error.js'
import { freeze } from '../util/freeze.js'
import { isAndroid } from '../util/platform.js'
import { randomId } from '../util/id.js'
import { sameIdentity } from '../protocol/identity.js'
import { MAX_BATCH, MAX_BATCH_BYTES } from '../mutation/batch.js'
import type { Answer } from '../mutation/request.js'
import { giveUp, stalled } from '../mutation/retry.js'
import { detached, SHARE_ABOVE, type Sharing, shared } from './baseline.js'
import { type Shelf, stringify } from './disk.js'
import { nameOf, parseName } from '../mutation/keys.js'
import { rebaseSources } from './rebase.js'
import { TEMPORARY } from '../mutation/temporary.js'
import type { FailedWrite, OutboxOptions, Retry, Write } from './write.js'

/** A write as it lies on disk, with all that is known of it: it waits, has failed, or is done. */
export interface Row extends Write, Pick<Sharing, 'beforeOf'>, Partial<Pick<FailedWrite, 'error' | 'follows'>> {
  /** The answer. The row stays for a moment, so that every tab reads it. */
  readonly done?: { readonly answer: unknown; readonly at: number }
  /** Since when the server has failed with it. */
  readonly since?: number
}

export type Rows = readonly Row[]

// Bounds of the pending writes, and separately of the failed ones.
export const MAX_WRITES = 1000
export const MAX_TEXT = 5 * 2 ** 20

// Android cannot read a value of over 2 MB. Half of that is left for what a row gains later.
const ANDROID_MAX_BYTES = 1_000_000
const UNREADABLE = '(unreadable)'

export const isTooLarge = (text: string, limit = ANDROID_MAX_BYTES) =>
  isAndroid() && new TextEncoder().encode(text).length > limit

export const waits = (row: Row) => !row.done && !row.error
export const failed = (row: Row): row is Row & FailedWrite => !!row.error

const texts = new WeakMap<Row, string>()

/** What lies on disk of a row. */
export function textOf(row: Row): string {
  let text = texts.get(row)
  if (!text) {
    text = stringify(row)
    // The answer of an application's own function may be anything. It is for this tab then.
    if (!text || (row.done && isTooLarge(text, 2 * ANDROID_MAX_BYTES))) {
      text = JSON.stringify({ ...row, done: { at: row.done?.at } })
    }
    texts.set(row, text)
  }
  return text
}

const meet = (some: readonly string[] = [], others: readonly string[] = []) => some.some((record) => others.includes(record))
const records = ({ needs = [], creates = [] }: Write) => [...needs, ...creates]

/**
 * Adds a write, if it is not there yet. It takes the place of one with the same `merge` that was
 * never sent, unless a write between them has to do with the same records: that one may need what
 * the first has done.
 */
export function added(rows: Rows, write: Row): Rows {
  const last = write.merge && [...rows].reverse().find((row) => waits(row) && sameIdentity(row.identity, write.identity) && (!row.needs || !write.needs || meet(records(row), records(write))))
  if (last && last.merge === write.merge && last.assumed === write.assumed && !last.sentAt) {
    rows = rows.filter((row) => row !== last)
    // What the user saw in the first place is what the server has.
    if (last.before) write = { ...write, before: { ...write.before, ...last.before } }
  }
  return rows.some(({ key }) => key === write.key) ? rows : [...rows, write]
}

/**
 * What goes when a write is taken back: the write, if it was never sent, and those that are only
 * about records which it would have made, or that need the key of one.
 */
export function withdrawn(rows: Rows, key: string): ReadonlySet<string> {
  const [gone, lost] = [new Set<string>(), new Set<string>()]
  const identity = rows.find((row) => row.key === key)?.identity
  for (const row of rows) {
    if (!sameIdentity(row.identity, identity)) continue
    const { needs = [], creates = [] } = row
    const has = (record: string) => lost.has(record)
    const goes = !row.sentAt && waits(row) && (row.key === key || (needs.length && needs.every(has)) || needs.some((record) => has(record) && record.includes(TEMPORARY)))
    if (goes) gone.add(row.key)
    for (const record of creates) lost[goes ? 'add' : 'delete'](record)
  }
  return gone
}

/** The rows without a withdrawn write. The sums of unsent increments may have counted it. */
export function cancelled(rows: Rows, key: string): Rows {
  const gone = withdrawn(rows, key)
  return rows.filter((row) => !gone.has(row.key)).map((row) => (gone.size && row.sums && !row.sentAt ? { ...row, sums: {} } : row))
}

/** The failed write of a key with those that follow it, or that it follows. */
function group(rows: Rows, key: string): Rows {
  const head = rows.find((row) => row.key === key)?.follows ?? key
  return rows.filter((row) => row.error && (row.key === head || row.follows === head))
}

export function discarded(rows: Rows, key: string): Rows {
  const gone = group(rows, key)
  return rows.filter((row) => !gone.includes(row))
}

/**
 * Makes failed writes pending again. A stalled one may have been applied, so it keeps its key and
 * its place. Others go to the end as new writes: an old key would get the old answer.
 */
export function retried(
  rows: Rows,
  key: string,
  newKey: string,
  at: number,
  changes: Partial<Write>,
  convert: OutboxOptions['convert'],
): Rows {
  const again = new Map<Row, Row>()
  for (const row of group(rows, key)) {
    if (row.name === UNREADABLE) continue
    const { error, follows, tries, since, attempts, lastError, ...same } = { ...row, ...(row.key === key && changes), at }
    const { sentAt, merges, upgraded, sums, ...fresh } = same
    // The server has not seen a follower's input or an edited one, and may accept it as it is.
    const wasRejected = error && !follows && same.input === row.input
    const conversion = wasRejected && convert?.(row, error.code)
    const renewed = { ...fresh, ...conversion, key: again.size ? `${newKey}.${again.size}` : newKey }
    again.set(row, error?.code === 'MUTATION_STALLED' && !follows ? same : renewed)
  }
  const next = rows.map((row) => again.get(row) ?? row)
  const stays = (row: Row, i: number) => row.key === rows[i]?.key
  return [...next.filter(stays), ...next.filter((row, i) => !stays(row, i))]
}

const failure = (row: Row, { code, cause, reason, columns, fields, step, item }: TidewireError, at: number): Row => ({ ...row, error: { code, message: cause || code, ...(reason && { reason }), ...(columns && { columns }), ...(fields && { fields }), ...(step !== undefined && { step }), ...(item !== undefined && { item }), at } })

/** Gives up a write that is being retried. */
export function abandoned(rows: Rows, key: string, at: number): Rows {
  return rows.map((row) => (row.key === key && waits(row) && row.lastError ? failure(row, stalled(row.lastError.message), at) : row))
}

/** Takes the mark from the writes of an assumed user, and fails those that may be another's. */
export function attributed(rows: Rows, vouches: OutboxOptions['vouches'], at: number): Rows {
  return rows.map((row) => {
    const isOwn = row.assumed && vouches?.(row)
    if (isOwn === undefined) return row
    const { assumed, ...unmarked } = row
    if (isOwn || row.sentAt || !waits(row)) return unmarked
    const cause = 'the write was made before the user was known, perhaps by somebody else'
    return failure(unmarked, new TidewireError('IDENTITY_CHANGED', { cause }), at)
  })
}

/** Drops the oldest failed writes beyond the bounds. */
export function evicted(rows: Rows): Rows {
  const newest = rows.filter(failed).reverse().sort((a, b) => b.error.at - a.error.at)
  let size = 0
  const gone = new Set<Row>(newest.filter((row, i) => (size += textOf(row).length) > MAX_TEXT || i >= MAX_WRITES))
  return gone.size ? rows.filter((row) => !gone.has(row)) : rows
}

/**
 * What is sent in the next request. It ends before a write that depends on an answer: its record is
 * created in the same request, or its `before` is about a record that an earlier one may change.
 * And while it is not known what became of the first, nothing joins them: the others can still be
 * taken back. A write that has failed by itself goes alone. Up to `rebases` writes leave that
 * to the server, and need no answer first.
 */
export function batched(rows: Rows, rebases = 0): Rows {
  const batch: Row[] = []
  const encoder = new TextEncoder()
  let size = 0
  for (const row of rows.filter(waits)) {
    size += encoder.encode(textOf(row)).length
    const full = batch.length === MAX_BATCH || size > MAX_BATCH_BYTES || batch[0]?.tries || (batch[0]?.sentAt && !row.sentAt)
    const depends = (first: Row) => meet(row.needs, row.before || first.before ? records(first) : first.creates) || (row.before && !records(first).length)
    const rebased = rebaseSources(row, batch) && rebases-- > 0
    if (batch.length && (full || (!rebased && batch.some(depends)))) break
    batch.push(row)
  }
  return batch
}

/** An outcome with all its members: one of them is there. */
export type Result = Partial<Retry> & { readonly done?: unknown; readonly no?: TidewireError; readonly again?: Partial<Write> }

/** The outcome of a write, or *no* if it has been tried for long enough. */
export function judged({ tries = 0, since = Date.now() }: Row, result: Result): Result {
  const no = result.later && result.fault && giveUp(result.later, tries + 1, since)
  return no ? { no, fault: true } : result
}

/** A row after an attempt. Without a result, the server did not get to it. */
function attempted(row: Row, sent: Row, result: Result | undefined, at: number): Row {
  const { sentAt, ...unsent } = row
  const before = sent.sentAt ? row : unsent
  if (!result) return before
  const { no, later, again, done: answer } = result
  if (again) return { ...unsent, ...again }
  if (no) return failure(row, no, at)
  if (!later) return { ...row, done: { answer, at } }
  return {
    ...(result.unsent ? before : row),
    attempts: Math.max(row.attempts ?? 0, row.tries ?? 0) + 1,
    lastError: { code: later.code, message: later.cause },
    ...(result.fault && { tries: (row.tries ?? 0) + 1, since: row.since ?? at }),
  }
}

/** Notes what became of the writes of a request. */
export function answered(rows: Rows, batch: Rows, results: readonly Result[], at: number, correct: (waiting: Row, answered: Row, answer: unknown) => Row): Rows {
  const next = new Map(rows.map((row) => [row.key, row]))
  const dependents = new Map<string, Set<string>>()
  for (const { key, needs = [], done } of rows) if (!done) for (const name of needs) dependents.set(name, (dependents.get(name) ?? new Set<string>()).add(key))
  const followers = new Map(batch.map(({ key }) => [key, [] as string[]]))
  for (const { key, beforeOf = '' } of rows) followers.get(beforeOf)?.push(key)
  for (const [i, sent] of batch.entries()) {
    const row = next.get(sent.key)
    const result = results[i] ?? (i < (results[0]?.uncertain ?? 0) ? { later: results[0]?.later as TidewireError } : undefined)
    // Without locks another tab may have been faster.
    if (!row || !waits(row) || row.merges !== sent.merges || row.upgraded !== sent.upgraded) continue
    const now = attempted(row, sent, result, at)
    next.set(row.key, now)
    if (result?.no && result.fault) {
      // Queued writes of the same mutation do not each block the queue for the whole time again.
      for (const other of next.values()) if (waits(other) && other.name === row.name) next.set(other.key, { ...other, since: row.since ?? at })
    }
    if (!waits(now) || result?.again) for (const key of followers.get(row.key) ?? []) next.set(key, detached(next.get(key) as Row, row))
    if (!now.done) continue
    const names = new Set([...records(row), ...((now.done.answer as Answer | undefined)?.records ?? []).map(({ of, id }) => nameOf(of, id))])
    const keys = new Set([...names].flatMap((name) => [...(dependents.get(name) ?? [])]))
    const last = new Map<string, string>()
    for (const key of keys) {
      const other = next.get(key) as Row
      if (other.done || other.beforeOf) continue
      const corrected = correct(other, row, now.done.answer)
      next.set(key, keys.size > SHARE_ABOVE ? shared(corrected, last) : corrected)
    }
  }
  return [...next.values()]
}

/** Whether an insert has failed because its record, a link such as a like, exists already. */
function isDuplicate({ error, follows, creates = [] }: FailedWrite, record: string): boolean {
  if (error.reason !== 'UNIQUE' || follows || creates.length > 1 || record.includes(TEMPORARY)) return false
  const { id } = parseName(record)
  return Array.isArray(id) && error.columns?.length === id.length
}

/**
 * Lets writes to a record whose creation has failed fail with it. One that was made later is about
 * a record that the user sees: so it is there.
 */
export function followed(rows: Rows): Rows {
  if (!rows.some(failed)) return rows
  const lost = new Map<string, Row & FailedWrite>()
  return rows.map((row) => {
    const cause = waits(row) && row.needs?.map((record) => lost.get(record)).find((creation) => creation && sameIdentity(row.identity, creation.identity) && row.at <= creation.error.at)
    const next = cause ? { ...row, error: cause.error, follows: cause.follows ?? cause.key } : row
    if (failed(next)) for (const record of next.creates ?? []) if (!isDuplicate(next, record)) lost.set(record, next)
    return next
  })
}

/** The failed write that stands for an unreadable value. Discarding it deletes the value. */
function unreadable(id: number): string {
  const error = { code: 'MUTATION_STALLED', message: 'the storage cannot read this write', at: 0 }
  return JSON.stringify({ key: `${UNREADABLE} ${id}`, name: UNREADABLE, input: {}, at: 0, error })
}

/** What a tab knows of the rows on disk. */
export interface Known {
  readonly _rows: Rows
  /** The random name of what is there: another one after the storage was cleared. */
  readonly _life?: string | undefined
  /** Whether the last look has changed it. */
  readonly _news?: boolean
}

/**
 * Changes the rows on disk in one step. The first of its texts is the name; the others are rows, in
 * their order. What this version of the package does not understand stays as it is.
 */
export async function changed(shelf: Shelf<number>, { _rows: known, _life }: Known, change: (rows: Rows) => Rows): Promise<Known> {
  const byText = new Map(known.map((row) => [textOf(row), row]))
  const ids = new Map<string, number>()
  const before: Row[] = []
  let last = 0
  let life: string | undefined
  for (const [id, read] of await shelf._all()) {
    // The name is short, so it is the storage that has failed.
    if (!id && read === undefined) throw new Error('the storage cannot be read')
    const text = read ?? unreadable(id)
    if (id) {
      last = id
      const row = byText.get(text) ?? parsed(text)
      if (!row) continue
      ids.set(row.key, id)
      before.push(row)
    } else life = text
  }
  // Cleared under a running page: its writes were not to go. Their keys are the same.
  if (_life && life !== _life) before.push(...known.filter(({ key }) => !ids.has(key)))
  if (!life) shelf._set(0, (life = randomId()))

  const rows = change(before)
  const same = new Set(before.filter(({ key }) => ids.has(key)))
  const changes = rows.filter((row) => !same.has(row))
  // The order is for storage without transactions. New rows go in their order, so that no write
  // survives without the earlier ones. Of the others the last goes first: what an answer changes
  // in the writes that wait is there before the answer.
  for (const row of changes) if (!ids.has(row.key)) shelf._set(++last, textOf(row))
  for (const row of changes.reverse()) if (ids.has(row.key)) shelf._set(ids.get(row.key) as number, textOf(row))
  for (const { key } of rows) ids.delete(key)
  for (const id of ids.values()) shelf._set(id)
  return { _rows: rows, _life: life, _news: changes.length + ids.size > 0 }
}

/** Whether a stored value has the form of a row. */
export function isRow(value: unknown): value is Row {
  const { key, name, identity = '', needs = [], creates = [] } = (value ?? {}) as Partial<Row>
  return !!key && !!name && [[key, name, identity], needs, creates].every((list) => Array.isArray(list) && list.every((text) => typeof text === 'string'))
}

/** A row from disk. Undefined if this version does not understand it. */
export function parsed(text: string): Row | undefined {
  try {
    const row = freeze(JSON.parse(text)) as Row
    if (!isRow(row)) return undefined
    texts.set(row, text)
    return row
  } catch {
    return undefined
  }
}
