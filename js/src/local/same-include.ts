import { canonical } from '../query/checksum.js'
import type { Shape } from '../socket/frames.js'
import { cached } from './record-set.js'

type Include = NonNullable<Shape['include']>[string]

/** An include as earlier servers and generated files describe it. */
function withoutAdditions(include: Include): object {
  if (!('of' in include)) return { kind: include.kind }
  const { id, reads, include: nested = {}, ...rows } = include
  const members = Object.entries(nested).map(([member, one]) => [member, withoutAdditions(one)])
  return { ...rows, include: Object.fromEntries(members) }
}

const texts = /* @__PURE__ */ new WeakMap<Include, string>()
const textOf = (include: Include) => cached(texts, include, () => canonical(withoutAdditions(include)))

/** Whether two includes have the same definition, as far as both describe it. */
export function sameInclude(a: Include | undefined, b: Include): boolean {
  return !!a && (!a.id || !b.id || a.id === b.id) && textOf(a) === textOf(b)
}
