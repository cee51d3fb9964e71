/** Says why `instant` has not answered a query. Only the devtools import this file. */

import type { Columns } from '../definitions/tx.js'
import { choicesOf, filtered, sorted } from '../local/choices.js'
import { conjunctsOf, fixedKeys } from '../local/conjuncts.js'
import { type Obstacle, prove } from '../local/selection.js'
import type { Store } from '../local/store.js'
import { bind } from '../local/template.js'
import type { Shape } from '../protocol/frames.js'
import type { SharedQuery } from '../query/shared-query.js'

const OBSTACLES: Readonly<Record<Obstacle, string>> = {
  rules: 'has access rules of its own',
  tests: 'has a condition that this query lacks',
  columns: 'lacks a column or an include that this query needs',
  limit: 'is cut by its limit, and has another order',
}

/** Returns the reason as a sentence, which has names but no values. */
export function explain(query: SharedQuery, queries: readonly SharedQuery[], store: Store): string {
  const { name, _template: template } = query
  if (template === null) return 'Only the server may answer it, because it has its own visible, policy or guard.'
  if (!template) return 'Its definition has no template. `tidewire types --local` writes one for a query of rows.'
  if (queries.some((one) => one.name === name && one._qid && one._shape?.of && one._served !== template.fingerprint)) {
    return 'Its definition differs from the server’s. Run `tidewire types --local` again.'
  }
  const input = query._input as Columns
  const shape = bind(query, input, queries)
  return shape ? explainSources(shape, store) : explainInput(query, input)
}

/** Says why an input gives a query no shape. */
function explainInput({ _template: template, _declared }: SharedQuery, input: Columns): string {
  const shape = (template?.shape ?? _declared) as Shape | undefined
  if (!shape) return 'Its template has no shape. Run `tidewire types --local` again.'
  if (shape.page && (input.from || input.reverse || input.pageSize)) return 'Only a first window is answered locally.'
  const [filter, sort] = choicesOf(shape, template, input)
  if (!filtered(shape, template, filter)) {
    return 'Its filter is invalid, or has a test that needs the database: some, none, or a range of text in a locale.'
  }
  if (!sorted(shape, template, sort, input.order)) return 'Its sort is invalid.'
  return 'It needs an input that is missing or invalid, or a claim that no held result reads.'
}

/** Says, for each held result of the entity, why it does not give the rows of a shape. */
function explainSources(shape: Shape, store: Store): string {
  if (fixedKeys(shape)) return 'No held result has this record with the columns that the query needs.'
  const sources = store._results._sources(shape.of).map(({ _query }) => _query)
  const lists = sources.filter(({ _shape }) => _shape?.of === shape.of)
  if (!lists.length) return `No list of ${shape.of} is held.`
  const isOpaque = conjunctsOf(shape).some(({ _columns }) => !_columns)
  const reasons = lists.map((source) => {
    const proof = prove(shape, source)
    if (proof === 'columns' && isOpaque) return `${source.name} does not prove this query’s subquery or expression`
    return `${source.name} ${typeof proof === 'string' ? OBSTACLES[proof] : 'has no matching row'}`
  })
  return `No held result answers it: ${[...new Set(reasons)].join('; ')}.`
}
