/**
 * What a live result says about records, and how that corrects a result which no longer follows the
 * server. The same functions correct results in memory and on the device.
 */

import type { Columns } from '../definitions/tx.js'
import { match } from '../match/index.js'
import type { RelatedShape, Shape, WireRow } from '../protocol/frames.js'
import { rowsIn } from '../query/included.js'
import { canonical } from '../util/checksum.js'
import { guessOrder } from './guess.js'
import { differenceOf, type Level, nameIn } from './level-index.js'
import { same, sameRows } from './record-set.js'

/**
 * The newest known values of records, by name. Null means that the record has left a live result.
 * The server does not say whether it was changed, deleted or revoked, so no older copy may be
 * shown.
 */
export type News = Map<string, Columns | null>

/** Adds later news, so that applying the sum equals applying both in turn. */
export function addNews(news: News, later: Iterable<readonly [string, Columns | null]>): News {
  for (const [name, values] of later) {
    const known = news.get(name)
    news.set(name, known === undefined ? values : known && values && { ...known, ...values })
  }
  return news
}

/** A name that two includes share only if they have the same value for every record. */
export function includeKey(level: Level, member: string, params: Columns | undefined): string | undefined {
  const { id, reads = [] } = level.include?.[member] ?? {}
  return id && `${id} ${canonical(reads.map((name) => params?.[name] ?? null))}`
}

/** The values of a row, with each include under its {@link includeKey}. */
function valuesOf(level: Level, params: Columns, row: WireRow): Columns {
  if (!level.include) return row
  const values: Record<string, unknown> = {}
  for (const member in row) {
    const key = level.include[member] ? includeKey(level, member, params) : member
    if (key) values[key] = row[member]
  }
  return values
}

export const relatedOf = (level: Level): [member: string, shape: RelatedShape][] =>
  Object.entries(level.include ?? {}).filter((entry): entry is [string, RelatedShape] => 'of' in entry[1])

const keepsJoin = ({ on = {} }: RelatedShape, before: WireRow, after: Columns) =>
  Object.values(on).every((column) => same(before[column], after[column]))

/** The difference between two versions of a result. */
export interface Changes {
  readonly _news: News
  /** The records that have left, with the level that they were on. */
  readonly _left: Map<string, Level>
}

/** Compares two versions of a result. It visits only the rows that are other objects. */
export function changesOf(shape: Shape, before: readonly WireRow[], after: readonly WireRow[]): Changes {
  const changes: Changes = { _news: new Map(), _left: new Map() }
  function visit(level: Level, before: readonly WireRow[], after: readonly WireRow[], mayLeave: boolean): void {
    const { _added, _removed } = differenceOf(before, after)
    const removed = new Map([..._removed].map((row) => [nameIn(level, row), row]))
    for (const row of _added) {
      const name = nameIn(level, row)
      const old = removed.get(name)
      removed.delete(name)
      addNews(changes._news, [[name, valuesOf(level, shape.params, row)]])
      for (const [member, include] of relatedOf(level)) {
        if (old?.[member] === row[member]) continue
        // A row that was only unlinked, such as the former assignee, is as it was.
        const showsJoin = !!include.on && Object.values(include.on).every((column) => column in row)
        visit(include, rowsIn(old?.[member]), rowsIn(row[member]), showsJoin && !!old && keepsJoin(include, old, row))
      }
    }
    if (!mayLeave) return
    const edge = level.limit && after.length >= level.limit ? after.at(-1) : undefined
    const compare = guessOrder(level.order)
    for (const [name, row] of removed) {
      const wasPushedOut = edge && compare(edge, row) < 0
      if (!wasPushedOut) changes._left.set(name, level)
    }
  }
  visit(shape, before, after, true)
  return changes
}

/** Older rows with the news applied. It returns the same array if the news changes nothing. */
export function corrected(level: Level, params: Columns, rows: readonly WireRow[], news: News): readonly WireRow[] {
  const next: WireRow[] = []
  let moved = false
  for (const row of rows) {
    const now = correctedRow(level, params, row, news)
    if (!now) continue
    next.push(now)
    moved ||= now !== row && !!level.order?.keys.some(({ column, include = column }) => now[include] !== row[include])
  }
  if (moved) next.sort(guessOrder(level.order))
  return sameRows(rows, next) ? rows : next
}

function correctedRow(level: Level, params: Columns, row: WireRow, news: News): WireRow | undefined {
  const values = news.get(nameIn(level, row))
  if (values === null) return undefined
  let next = row
  for (const member of values ? Object.keys(row) : []) {
    const key = level.include?.[member] ? includeKey(level, member, params) : member
    const value = key && values?.[key]
    if (value !== undefined && !same(value, row[member])) next = { ...next, [member]: value }
  }
  const truth = values && level.where && match(level.where, params ?? {}, { ...values, ...next })
  if (truth === false || truth === null) return undefined
  for (const [member, include] of relatedOf(level)) {
    const held = rowsIn(next[member])
    const isOfOldJoin = next[member] === row[member] && !keepsJoin(include, row, next)
    const parent = Object.values(include.on ?? {}).map((column) => [`parent.${column}`, next[column]])
    const rows = isOfOldJoin ? [] : corrected(include, { ...params, ...Object.fromEntries(parent) }, held, news)
    if (rows !== held) next = { ...next, [member]: include.kind === 'one' ? (rows[0] ?? null) : rows }
  }
  return next
}
