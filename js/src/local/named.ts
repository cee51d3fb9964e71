import type { Columns, RecordId, RecordRef } from '../definitions/tx.js'
import { nameOf, parseName } from '../mutation/keys.js'
import type { AnsweredRecord } from '../mutation/request.js'
import { isTemporary, TEMPORARY } from '../mutation/temporary.js'
import type { Write } from './write.js'

/** Which records a write has made that had temporary or proposed keys, by these. */
export function named(
  { creates = [], needs = [], keys }: Omit<Write, 'key'>,
  answer: unknown,
): ReadonlyMap<string, RecordRef> {
  const names = new Map<string, RecordRef>()
  if (!keys && !creates.some((name) => name.includes(TEMPORARY))) return names
  const { records = [], result } = (answer ?? {}) as {
    readonly records?: readonly AnsweredRecord[]
    readonly result?: { readonly key?: RecordId } | null
  }
  if (keys) {
    for (const [index, { of, id }] of records.entries()) {
      const own = keys[index]
      if (own && own !== id && id !== null && !names.has(own) && creates.includes(nameOf(of, own)))
        names.set(own, { of, id })
    }
    return names
  }
  const free = records.filter(({ of, id, row }) => row !== null && ![...creates, ...needs].includes(nameOf(of, id)))
  for (const name of creates) {
    const { of, id } = parseName(name)
    if (!isTemporary(id)) continue
    const record = free.find((one) => one.of === of)
    // A function may say it itself.
    const key = result?.key ?? record?.id ?? returnedKey(Array.isArray(result) ? result[names.size] : undefined)
    if (record) free.splice(free.indexOf(record), 1)
    if (key !== undefined) names.set(id, { of, id: key })
  }
  return names
}

/** The key in a row of RETURNING: its column `id`, or its only column. */
function returnedKey(row: Columns | undefined): RecordId | undefined {
  const values = Object.values(row ?? {})
  return (values.length === 1 ? values[0] : row?.['id']) as RecordId | undefined
}
