/** Predicts which rows a junction table links to a parent. */

import { isTemporary } from '../mutation/temporary.js'
import type { RelatedShape, Shape, WireRow } from '../protocol/frames.js'
import { idOf, rowsIn } from '../query/included.js'
import type { Context } from './context.js'
import { cached, hasWritten, keyedRow, RecordSet, type Shown } from './record-set.js'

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
export function originalsOf(context: Context, changed: RecordSet): RecordSet {
  return cached(originals, changed, () => {
    const before = new RecordSet()
    for (const [name, { of, id }] of changed) before.set(name, { of, id, row: context._server(of, id) ?? {} })
    return before
  })
}

/**
 * Whether related rows are linked to the parent `id`, by the text of their key. Those that no write
 * concerns are left out, unless the parent is `unread`: the server has not sent its related rows.
 */
export function linksOf(
  context: Context,
  { through = [] }: RelatedShape,
  id: unknown,
  unread: boolean,
): Map<string, boolean> {
  const [existing, written] = [new Map<string, boolean>(), new Map<string, boolean>()]
  for (const { of, key, parent, related } of through) {
    const on = { [parent]: 'id' }
    const changed = context._changed(of)
    const isRewritten = (name: string) => changed.has(name) && hasWritten(changed.get(name) as Shown, [parent, related])
    const targets = (records: ReadonlyMap<string, Shown>, names: readonly string[], key: readonly string[]) =>
      names.flatMap((name) => {
        const target = keyedRow(key, records.get(name) as Shown)?.[related] ?? null
        return target === null ? [] : [String(target)]
      })
    const rewritten = (set: RecordSet) => targets(set, set._joining(key, on, { id }).filter(isRewritten), key)

    const removed = rewritten(originalsOf(context, changed))
    // The server has no links of a parent whose key it has yet to assign.
    const seeks = unread && !isTemporary(id)
    const known = seeks || removed.length ? context._joining(of, on, { id }) : new Map<string, Shown>()
    // Several records may link the same pair.
    const others = targets(
      known,
      [...known.keys()].filter((name) => !isRewritten(name)),
      key,
    )
    if (seeks) {
      const implied = context._implied(of)
      for (const target of [...targets(implied, implied._joining([], on, { id }), []), ...others])
        existing.set(target, true)
    }
    for (const target of removed) if (!others.includes(target) && !written.has(target)) written.set(target, false)
    for (const target of rewritten(changed)) written.set(target, true)
  }
  return new Map([...existing, ...written])
}
