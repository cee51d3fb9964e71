import { parseName } from '../mutation/keys.js'
import { TEMPORARY } from '../mutation/temporary.js'
import type { Write } from './write.js'

/**
 * Lets a write share a request with the insert and the earlier edits of its record, although it
 * depends on their responses. The server ends the request before it if any of them fails, and makes
 * the correction of `before` that `Conflicts` would make between two requests.
 *
 * Returns, by compared column, the index of the last earlier write that sets it. Undefined: the
 * write depends on none, or on one whose response the client must see first.
 */
export function rebaseSources(write: Write, earlier: readonly Write[]): Record<string, number> | undefined {
  const { needs: records = [], before } = write
  if (before && !isEdit(write)) return undefined
  const isNeeded = (record: string) => records.includes(record)
  const sources = new Map<string, number>()
  let depends = false
  for (const [index, other] of earlier.entries()) {
    const { needs = [], creates = [], sets = [] } = other
    const created = creates.filter(isNeeded)
    // A write without records may change any.
    if ((needs.length || creates.length) && !needs.some(isNeeded) && !created.length) continue
    if (created.length) {
      if (write.custom || other.custom || created.some((record) => mayRename(other, record))) return undefined
      // Steps may write the record twice, and an upsert may leave some columns as they were.
      if (before && other.keys) return undefined
      depends = true
      for (const column in before) sources.set(column, index)
    } else if (before ?? other.before) {
      if (!isEdit(other)) return undefined
      depends = true
      for (const column of sets) if (before && column in before) sources.set(column, index)
    }
  }
  return depends ? Object.fromEntries(sources) : undefined
}

/** Whether the response to a write may give a record that it creates another key. */
const mayRename = ({ keys = {} }: Write, record: string) =>
  record.includes(TEMPORARY) || Object.values<unknown>(keys).includes(parseName(record).id)

/** Whether a write only sets known columns of one record. The user has not seen a merged value. */
const isEdit = ({ needs, creates, sets, merges }: Write) => needs?.length === 1 && !creates?.length && !!sets && !merges
