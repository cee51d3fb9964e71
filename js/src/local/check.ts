import type { LinkedClient } from '../client/client.js'
import { definedEntities, inDevelopment, reportMistake } from '../util/development.js'
import { canonical } from '../util/checksum.js'
import { queriesOf } from '../query/shared-query.js'
import type { Columns, RecordRef } from '../definitions/tx.js'
import type { AnyOptions } from '../mutation/types.js'
import { entitiesOf } from './conditions.js'
import type { Shown, Store } from './store.js'
import type { Update } from './types.js'

const report = ({ _write }: Update, mistake: string) =>
  reportMistake(`the optimistic update of ${_write.name} ${mistake}`)

/** Runs an update for the first time. One that throws shows nothing, and is not run again. */
export function checked(
  client: LinkedClient,
  store: Store,
  update: Update,
  { local, _extends }: AnyOptions,
): void {
  const read: (RecordRef & { row: Columns | undefined })[] = []
  try {
    update._touched = store._preview(update, undefined, read)
  } catch (error) {
    update._run = () => {}
    inDevelopment(() => report(update, `throws, so the page does not show it: ${String(error)}`))
  }
  inDevelopment(() => {
    // A generated increment and a write that is sent once keep the values of their first run.
    if (!update._steps && !update._options) checkReplay(store, update)
    // The types of a generated mutation have checked the function that extends it.
    if (local && !_extends) checkEntities(client, update, read)
  })
}

/** Reports an update that gives something else when a change from the server runs it again. */
function checkReplay(store: Store, update: Update): void {
  const { now } = Date
  const { random } = Math
  const reporting = (call: () => number, name: string, instead: string) => () => {
    report(update, `calls ${name}, which differs in each replay: use ${instead}`)
    return call()
  }
  Date.now = reporting(now, 'Date.now', 'tx.now')
  Math.random = reporting(random, 'Math.random', 'the input')
  try {
    const records = new Map<string, Shown>()
    const [first, second] = [1, 2].map(() => {
      store._preview(update, records)
      return canonical([...records].map(([name, { row }]) => [name, row]))
    })
    if (first !== second) report(update, 'gives something else when it is applied to its own result')
  } finally {
    Date.now = now
    Math.random = random
  }
}

/** Reports an entity that neither a query nor a definition has, such as the name of a model. */
function checkEntities(client: LinkedClient, update: Update, read: readonly RecordRef[]): void {
  const shown = queriesOf(client)
    .flatMap(({ _shape, _declared }) => _shape ?? _declared ?? [])
    .flatMap(entitiesOf)
  const known = new Set([...shown, ...definedEntities])
  if (!known.size) return
  for (const { of } of [...read, ...update._touched.values()]) {
    if (known.has(of)) continue
    report(update, `names the entity "${of}", but this page only knows: ${[...known].join(', ')}`)
  }
}
