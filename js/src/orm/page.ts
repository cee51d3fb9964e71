/**
 * The translations that apply to the whole page. They go by the names of entities and mutations, so
 * that they also serve handwritten mutations.
 */

import type { Columns, Tx } from '../definitions/tx.js'
import type { FailedItem, OutboxView, PendingItem, RecordState } from '../local/types.js'
import { registry } from '../mutation/registry.js'
import type { Observable } from '../util/observable.js'
import { type Codec, cached, origins } from './codec.js'
import { codecOf, queryRows } from './entities.js'
import { MutationTranslator } from './mutation.js'
import { viewOf } from './view.js'

const records = /* @__PURE__ */ new WeakMap<object, Observable<RecordState>>()
const outboxes = /* @__PURE__ */ new WeakMap<object, Observable<OutboxView>>()
const items = /* @__PURE__ */ new WeakMap<object, PendingItem | FailedItem>()
const HANDWRITTEN = /* @__PURE__ */ new MutationTranslator({ input: {}, result: {} })

/** Translates columns of the record with a name such as `card:7`, or of an entity. */
const _columns = (record: string | undefined, columns: Columns): Columns =>
  codecOf(record?.split(':')[0]).to('page', columns)

function _tx(tx: Tx): Tx {
  return {
    now: tx.now,
    get: (of, id) => codecOf(of).shown(tx.get(of, id)),
    insert: (of, id, row) => tx.insert(of, id, codecOf(of).to('server', row)),
    update(of, id, change) {
      const codec = codecOf(of)
      if (typeof change === 'function')
        tx.update(of, id, (row) => codec.to('server', change(codec.shown(row) as never)))
      else tx.update(of, id, codec.to('server', change))
    },
    delete: (of, id) => tx.delete(of, id),
  }
}

function _record(of: string, record: Observable<RecordState>): Observable<RecordState> {
  const translate = (state: RecordState) => ({ ...state, row: codecOf(of).shown(state.row) })
  return cached(records, record, () => viewOf(record, translate))
}

function itemOf<Item extends PendingItem | FailedItem>(item: Item): Item {
  const names = registry.get(item.name)?.options._names ?? HANDWRITTEN
  const { input, before, needs } = item
  const shown = {
    ...item,
    input: names.input.to('page', input),
    ...(before && { before: _columns(needs?.[0], before) }),
  }
  // `cancel` is not enumerable, because applications clone and serialize pending writes.
  if (!('retry' in item)) return Object.freeze(Object.defineProperty(shown, 'cancel', { value: item.cancel }))
  const retry = (changes?: Columns) => item.retry(names.input.to('server', changes))
  return { ...shown, error: { ...item.error, ...names.details(item.error) }, retry }
}

function _outbox(outbox: Observable<OutboxView>): Observable<OutboxView> {
  const shown = <Item extends PendingItem | FailedItem>(item: Item) => cached(items, item, () => itemOf(item)) as Item
  const translate = (view: OutboxView) => ({
    ...view,
    pending: view.pending.map(shown),
    failed: view.failed.map(shown),
  })
  return cached(outboxes, outbox, () => viewOf(outbox, translate))
}

export const page = {
  _tx,
  _columns,
  _record,
  _outbox,
  /** Returns the server's row for one that the page shows. */
  _origin: (row: object): object | undefined => origins.get(row),
  _rowsOf: (query: string): Codec | undefined => queryRows.get(query),
}
