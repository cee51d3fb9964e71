/** Predicts which rows a junction table links to a parent. */
import { idOf, rowsIn } from '../query/included.js'
import type { RelatedShape, Shape, WireRow } from '../socket/frames.js'
import type { Columns, RecordId } from '../write/tx.js'
import { cached, keyedRow, RecordSet } from './record-set.js'

/** What predicting links needs of the store. */
export interface LinkRecords {
  /** The records that pending writes change. */
  _changed(of: string): RecordSet
  /** The records that any query or write has. */
  _known(of: string): RecordSet
  /** The links that any query's included rows imply. They have no primary key. */
  _implied(of: string): RecordSet
  _server(of: string, id: RecordId): Columns | undefined
}

/** Adds the links of a junction entity that rows imply, on any level. */
export function collectLinks(links: RecordSet, of: string, shape: Omit<Shape, 'params'>, rows: readonly WireRow[]) {
  for (const [member, include] of Object.entries(shape.include ?? {})) {
    if (!('of' in include)) continue
    const junction = include.through?.find((junction) => junction.of === of)
    for (const parent of rows) {
      const nested = rowsIn(parent[member])
      collectLinks(links, of, include, nested)
      if (!junction) continue
      for (const related of nested) {
        const row = { [junction.parent]: idOf(shape.key, parent), [junction.related]: idOf(include.key, related) }
        links.set(`${links.size}`, { of, id: links.size, row })
      }
    }
  }
}

const originals = /* @__PURE__ */ new WeakMap<RecordSet, RecordSet>()

/** Changed records as they were. Of one that no query holds, only the primary key is known. */
function originalsOf(records: LinkRecords, changed: RecordSet): RecordSet {
  return cached(originals, changed, () => {
    const before = new RecordSet()
    for (const [name, { of, id }] of changed) before.set(name, { of, id, row: records._server(of, id) ?? {} })
    return before
  })
}

/**
 * Whether related rows are linked to the parent `id`, by the text of their key. Those that no write
 * concerns are left out, unless the parent is `unread`: the server has not sent its related rows.
 */
export function linksOf(
  records: LinkRecords,
  { through = [] }: RelatedShape,
  id: unknown,
  unread: boolean,
): Map<string, boolean> {
  const [existing, written] = [new Map<string, boolean>(), new Map<string, boolean>()]
  for (const { of, key, parent, related } of through) {
    const targets = (set: RecordSet, key: readonly string[], except?: RecordSet) =>
      set._joining(key, { [parent]: 'id' }, { id }).flatMap((name) => {
        const record = except?.has(name) ? undefined : set.get(name)
        const target = (record && keyedRow(key, record)?.[related]) ?? null
        return target === null ? [] : [String(target)]
      })
    const changed = records._changed(of)
    const removed = targets(originalsOf(records, changed), key)
    // Several records may link the same pair.
    const others = unread || removed.length ? targets(records._known(of), key, changed) : []
    if (unread) for (const target of [...targets(records._implied(of), []), ...others]) existing.set(target, true)
    for (const target of removed) if (!others.includes(target) && !written.has(target)) written.set(target, false)
    for (const target of targets(changed, key)) written.set(target, true)
  }
  return new Map([...existing, ...written])
}
