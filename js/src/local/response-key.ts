/**
 * Finds the key of a new row in the response of an application's endpoint.
 *
 * Such an endpoint may respond with another row, such as the parent, or with a whole list. With
 * that row's `id`, a later write to the new row would change a stranger. So an `id` counts only if
 * no row had it before the write was sent, and the rest of the response describes the new row.
 */
import type { LinkedClient } from '../client/client.js'
import type { Columns } from '../definitions/tx.js'
import { orm } from '../mutation/orm-hooks.js'
import { isTemporary } from '../mutation/temporary.js'
import { queriesOf } from '../query/shared-query.js'
import { levelsOf } from './conditions.js'
import type { Store } from './store.js'
import type { Update } from './types.js'

const isScalar = (value: unknown) => ['string', 'number', 'bigint'].includes(typeof value)

/**
 * Whether a response is a key alone, or repeats a text or a number of the inserted row. If the row
 * refers to the response's `id`, as a child does, the response must repeat that reference.
 */
function describes({ id, ...rest }: Columns, row: Columns): boolean {
  const repeated = Object.entries(rest)
    .filter(([name, value]) => isScalar(value) && String(value) === String(row[name]))
    .map(([, value]) => String(value))
  const isParent = Object.values(row).some((value) => isScalar(value) && `${value}` === `${id}`)
  if (!Object.keys(rest).length) return true
  return isParent ? repeated.includes(String(id)) : repeated.length > 0
}

/**
 * Call this before the write is sent. The function that it returns gives a result as the overlay
 * reads it: with the `id` of a single new row as its `key`, and undefined for any other row's.
 */
export function expectKeys(client: LinkedClient, store: Store, { _touched: touched }: Update) {
  const levels = queriesOf(client)
    .flatMap(({ _shape, _declared }) => _shape ?? _declared ?? [])
    .flatMap(levelsOf)
  // The entities of one table have the same new row under one temporary key.
  const created = [...touched.values()]
    .filter(({ id, row, _columns }) => row && !_columns && isTemporary(id))
    .filter(({ id }, i, all) => all.findIndex((other) => other.id === id) === i)
  const rows = created.map(({ of, row }) => {
    const level = levels.find((one) => one.of === of)
    const older = new Set([...(level ? store._all(level) : [])].map(({ id }) => String(id)))
    const values = { ...row, ...orm._columns?.(of, row as Columns) }
    const isIt = (given: Columns) => !('id' in given) || (!older.has(String(given.id)) && describes(given, values))
    return { level, isIt }
  })

  return (result: unknown): unknown => {
    if (Array.isArray(result)) {
      return result.every((row, i) => rows[i]?.isIt(Object(row))) ? result : undefined
    }
    const response: Columns = Object(result)
    const { id } = response
    const [only] = rows.length === 1 ? rows : []
    if (!isScalar(id) || only?.level?.key.join() !== 'id') return result
    if (!only.isIt(response)) return undefined
    // Drivers return a 64-bit integer as a bigint or as text, and rows have it as a number.
    const type = only.level.order?.columns.find(({ name }) => name === 'id')?.type
    const isInteger = typeof id !== 'string' || type === 'int'
    return { key: isInteger && Number.isSafeInteger(Number(id)) ? Number(id) : String(id) }
  }
}
