/** What the conditions of a shape read. */
import type { InnerRows, PredicateNode } from '../match/index.js'
import type { Level } from './level-index.js'
import { cached } from './record-set.js'

/** The tests of a condition. */
export const leavesOf = (node: PredicateNode | undefined): PredicateNode[] =>
  node?.args?.flatMap(leavesOf) ?? (node ? [node] : [])

/** The condition with other tests in place of its own. */
export function mapLeaves(node: PredicateNode, replace: (leaf: PredicateNode) => PredicateNode): PredicateNode {
  return node.args ? { ...node, args: node.args.map((arg) => mapLeaves(arg, replace)) } : replace(node)
}

/** What decides whether a level shows a row. */
export interface Reads {
  readonly _columns: readonly string[]
  readonly _params: readonly string[]
  /** The entities that its subqueries select from, as far as the server describes them. */
  readonly _inner: readonly InnerRows[]
}

const reads = /* @__PURE__ */ new WeakMap<Level, Reads>()

export function readsOf(level: Level & { readonly on?: Readonly<Record<string, string>> }): Reads {
  return cached(reads, level, () => {
    const leaves = leavesOf(level.where?.where)
    const inner = leaves.flatMap((leaf) => leaf.inner ?? [])
    const all = [...leaves, ...inner.flatMap(({ where }) => leavesOf(where?.where))]
    // `columns` also has those of expressions and subqueries, whose nodes do not name them.
    const columns = [...Object.keys({ ...level.where?.columns, ...level.on }), ...leaves.map(({ column }) => column)]
    const params = all.flatMap(({ param, list, values = [] }) => [param, list, ...values.map((one) => one.param)])
    return { _columns: distinct(columns), _params: distinct(params), _inner: inner }
  })
}

const distinct = (names: readonly (string | undefined)[]) => [...new Set(names)].filter((name) => name !== undefined)

/** A level, and its includes that have rows, at any depth. */
export const levelsOf = (level: Level): Level[] => [
  level,
  ...Object.values(level.include ?? {}).flatMap((include) => ('of' in include ? levelsOf(include) : [])),
]

const entities = /* @__PURE__ */ new WeakMap<Level, readonly string[]>()

/** The entities whose rows a shape shows, counts, is linked by or is filtered by, on any level. */
export function entitiesOf(shape: Level): readonly string[] {
  return cached(entities, shape, () => {
    const used = levelsOf(shape).flatMap((level: Level & { readonly through?: readonly { of: string }[] }) => [
      level,
      ...(level.through ?? []),
      ...readsOf(level)._inner,
      ...Object.values(level.include ?? {}).flatMap((include) => ('counted' in include && include.counted) || []),
    ])
    return distinct(used.map(({ of }) => of))
  })
}

const opaque = /* @__PURE__ */ new WeakMap<Level, boolean>()

/** Whether a shape has a subquery whose table the server does not name, on any level. */
export function hasOpaqueSubquery(shape: Level): boolean {
  return cached(opaque, shape, () => {
    const leaves = levelsOf(shape).flatMap(({ where }) => leavesOf(where?.where))
    return leaves.some(({ op, inner }) => op.endsWith('set') && !inner)
  })
}
