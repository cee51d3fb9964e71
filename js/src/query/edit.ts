import type { WireChange, WireItem } from '../protocol/frames.js'
import { canonical } from '../util/checksum.js'

type Members = Readonly<Record<string, unknown>>

// Values below this level get new objects. A JSON column may be deeper than the call stack.
const MAX_DEPTH = 12

/**
 * The elements that items make of earlier ones. A change for other elements throws or gives a wrong
 * result, which the checksum of the frame then rejects.
 */
export function expand(before: readonly unknown[], items: readonly WireItem[]): unknown[] {
  return items.flatMap((item) => {
    if ('put' in item) return [item.put]
    if ('from' in item) return [edited(before[item.from], item)]
    return before.slice(item[0], item[0] + item[1])
  })
}

/** The value after a change. Whatever the change does not name keeps its object. */
export function edited(before: unknown, change: WireChange): unknown {
  if (change.items) return expand(before as unknown[], change.items)
  const inner = Object.entries(change.in ?? {}).map(([name, one]) => [name, edited((before as Members)[name], one)])
  return { ...(before as Members), ...change.set, ...Object.fromEntries(inner) }
}

/** A value that equals `value`, made of the objects in `before` wherever those are equal. */
export function reuse(before: unknown, value: unknown, depth = 0): unknown {
  if (!before || !value || typeof before !== 'object' || typeof value !== 'object') return value
  if (depth > MAX_DEPTH || Array.isArray(before) !== Array.isArray(value)) return value
  const old = before as Members
  let next: object
  if (Array.isArray(value)) {
    const known = new Map((before as unknown[]).map((element) => [canonical(element), element]))
    next = value.map((element, i) => known.get(canonical(element)) ?? reuse(old[i], element, depth + 1))
  } else {
    const members = Object.entries(value).map(([name, member]) => [
      name,
      reuse(Object.hasOwn(old, name) && old[name], member, depth + 1),
    ])
    next = Object.fromEntries(members)
  }
  const members = Object.entries(next)
  return members.length === Object.keys(old).length && members.every(([name, member]) => member === old[name])
    ? before
    : next
}
