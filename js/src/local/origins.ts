/**
 * How news reaches the results that have no shape.
 *
 * The rows of a `from` query are records of their table, and are corrected like those of an entity.
 * Those of `sql` and `group` are computed. The client cannot compute them again, so it drops the
 * whole result when it learns that something which the result reads has changed.
 */

import { nameOfKey } from '../mutation/keys.js'
import type { Origin, Shape, WireRow } from '../protocol/frames.js'
import { nameIn } from './level-index.js'
import type { News } from './news.js'
import { same } from './record-set.js'

/** As a name in the news, this says that some record of an entity or table has changed. */
export const anyOf = (of: string): string => nameOfKey(of, '[]')

/** As a name in the news, this says that a denial has taken rows from some result. */
export const ANY_DENIED = ':denied'

/** A result in memory or on the device. Earlier servers and clients give it no origin. */
export interface Described {
  readonly shape?: Shape | undefined
  readonly origin?: Origin | undefined
  readonly key: readonly string[]
  readonly rows: readonly WireRow[]
}

/** The shape by which a result is corrected, if its rows are records. */
export function recordShapeOf({ shape, origin, key }: Described): Shape | undefined {
  if (!origin) return shape
  return origin.of ? { ...origin, of: origin.of, key, columns: [], params: {} } : undefined
}

/** The records that the rows of a computed result may be copies of, judging by their keys. */
function candidatesOf({ origin, key, rows }: Described): (readonly [name: string, row: WireRow])[] {
  return (origin?.reads ?? []).flatMap((of) => rows.map((row) => [nameIn({ of, key, columns: [] }, row), row] as const))
}

const signalsOf = ({ origin }: Described) => (origin ? (origin.reads ?? []).map(anyOf) : [ANY_DENIED])

/** The names whose news can outdate a computed result. */
export const dependenciesOf = (result: Described): string[] => [
  ...signalsOf(result),
  ...candidatesOf(result).map(([name]) => name),
]

/**
 * Whether news outdates a computed result. A record that the page sees for the first time is not
 * known to have changed, so it counts only if it contradicts a row with its key.
 */
export function isOutdated(result: Described, news: News): boolean {
  if (signalsOf(result).some((name) => news.has(name))) return true
  const names = [...news.keys()]
  const hasNews = (of: string) => names.some((name) => name.startsWith(nameOfKey(of, '')))
  if (!result.origin?.reads?.some(hasNews)) return false
  return candidatesOf(result).some(([name, row]) => {
    const values = news.get(name)
    if (!values) return values === null
    const hasKey = result.key.every((column) => same(values[column], row[column]))
    return hasKey && Object.keys(row).some((column) => column in values && !same(values[column], row[column]))
  })
}
