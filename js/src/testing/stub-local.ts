import type { LinkedClient, LocalOption } from '../client/client.js'
import type { Columns } from '../definitions/tx.js'
import { choicesOf, filtered, sorted } from '../local/choices.js'
import { createLocal } from '../local/local.js'
import { createOutbox } from '../local/outbox.js'
import type { LocalOptions } from '../local/types.js'
import type { OutboxStorage, Outcome, Write } from '../local/write.js'
import type { Shape } from '../protocol/frames.js'
import { queriesOf } from '../query/shared-query.js'
import { TidewireError } from '../util/error.js'

type Run = (mutation: string, input: unknown) => Promise<unknown>

function memoryStorage(): OutboxStorage {
  const texts = new Map<string, string>()
  return {
    get: (key) => texts.get(key),
    set: (key, text) => texts.set(key, text),
    delete: (key) => texts.delete(key),
    keys: () => texts.keys(),
  }
}

/** The real `tidewire/local`, whose outbox is in memory and hands its writes to a function. */
export function stubLocal(options: LocalOptions, run: Run): LocalOption {
  async function send([write]: readonly Write[]): Promise<Outcome[]> {
    if (!write) return []
    try {
      return [{ done: { result: await run(write.name, write.input) } }]
    } catch (error) {
      const refused = new TidewireError('MUTATION_REFUSED', { cause: String(error) })
      return [{ no: error instanceof TidewireError ? error : refused }]
    }
  }
  return (client) => {
    const ready = () => client._context.connection.connected
    const outbox: typeof createOutbox = (real) => createOutbox({ ...real, send, ready })
    return createLocal(client, { storage: memoryStorage(), ...options }, outbox)
  }
}

/** The shape that a server would send for a query: that of its definition, with the values. */
export function shapeOf(client: LinkedClient, query: string, input: unknown, actor: object): Shape | undefined {
  const defined = queriesOf(client).find(({ name, _declared }) => name === query && _declared)
  const { _declared: shape, _template: template } = defined ?? {}
  if (!shape) return undefined
  const valueAt = (path: string) =>
    path.split('.').reduce<unknown>((value, name) => Object(value)[name], { ...(input as object), actor })
  const params = Object.entries(shape.params ?? {}).map(([name, value]) => [name, valueAt(name) ?? value])
  const claims = Object.entries(actor).map(([name, value]) => [`actor.${name}`, value])
  const given: Columns = Object(input)
  const [filter, sort] = choicesOf(shape, template, given)
  const narrowed = filtered({ ...shape, params: Object.fromEntries([...claims, ...params]) }, template, filter)
  return narrowed && sorted(narrowed, template, sort, given.order)
}
