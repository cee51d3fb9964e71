/** A query result as the device stores it. */

import type { InitialRows } from '../definitions/definitions.js'
import type { Origin, Shape, WireRow } from '../protocol/frames.js'
import { rowsIn } from '../query/included.js'
import { CORRECTED } from '../query/list.js'
import { type Level, nameIn } from './level-index.js'
import { corrected, type News, relatedOf } from './news.js'
import { dependenciesOf, isOutdated, recordShapeOf } from './origins.js'
import { cached } from './record-set.js'

export type Period = readonly [after: number, until: number]

export interface CachedList extends InitialRows {
  /** It may have the rows of inserts that were sent in this time. Absent means at any time. */
  readonly unaware?: Period
  readonly shape?: Shape | undefined
  readonly origin?: Origin | undefined
  /** The fingerprint of its row type, or else the page's build. Earlier clients store neither. */
  readonly definition?: string | undefined
}

/** As a name in the news for the device, this deletes all results. */
export const ALL_LISTS = 'all lists'

/** The key of a result in storage. As a name in the news for the device, it deletes the result. */
export const listKey = (key: string) => `list ${key}`

/** A stored result with the news applied, or undefined if nothing of it remains. */
export function correctedList(key: string, list: CachedList, news: News): CachedList | undefined {
  if (news.has(ALL_LISTS) || news.has(listKey(key))) return undefined
  if (!news.size) return list
  const shape = recordShapeOf(list)
  if (!shape) return isOutdated(list, news) ? undefined : list
  const rows = corrected(shape, shape.params, list.rows, news)
  if (rows === list.rows) return list
  return rows.length ? { ...list, rows, version: 0, epoch: CORRECTED } : undefined
}

/** 24 bits of FNV-1a. A collision only makes a write read a result that it does not change. */
export function hashOf(name: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193)
  return (hash ^ (hash >>> 24)) & 0xffffff
}

const hashes = /* @__PURE__ */ new WeakMap<WireRow, number>()

/** The hashes of the names whose news can change a result. */
export function contentsOf(list: CachedList): number[] {
  const shape = recordShapeOf(list)
  if (!shape) return dependenciesOf(list).map(hashOf)
  const contents = new Set<number>()
  function visit(level: Level, rows: readonly WireRow[]): void {
    const related = relatedOf(level)
    for (const row of rows) {
      contents.add(cached(hashes, row, () => hashOf(nameIn(level, row))))
      for (const [member, include] of related) visit(include, rowsIn(row[member]))
    }
  }
  if (shape.key) visit(shape, list.rows)
  return [...contents]
}

/** Undefined if a text is no result. */
export function parseList(text: string | null | undefined): CachedList | undefined {
  try {
    const list = JSON.parse(text ?? '') as CachedList
    return Array.isArray(list.rows) ? list : undefined
  } catch {
    return undefined
  }
}
