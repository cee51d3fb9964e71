import { describe } from 'vitest'
import { theClient } from '../../src/client/client.js'
import type { Observable } from '../../src/index.js'
import { cases, type Component, type Hooks } from './cases/hooks.js'

let stops: (() => void)[] = []

/**
 * Follows what there is, until the page shows something else. Its members are those of the value.
 */
function follow(observable: Observable<object> | Off, functions: object = {}): never {
  if (observable) stops.push(observable.subscribe(() => {}))
  const members = () => ({ status: 'idle', ...(observable && observable.getSnapshot()), ...functions })
  return new Proxy({}, { get: (_, name) => Reflect.get(members(), name) }) as never
}
type Off = false | '' | 0 | null | undefined

const hooks: Hooks = {
  useConnection: ({ client } = {}) => follow(theClient(client).connection),
  useMessages(channel, { client, ...options } = {}) {
    const ref = channel()
    const list = ref && theClient(client).channel(ref).messages(options)
    return follow(list, list || {})
  },
  useLiveQuery(query, { client, ...options } = {}) {
    const ref = query()
    return follow(ref && theClient(client).query(ref, options))
  },
  usePresence(channel, data = () => undefined) {
    const ref = channel()
    const said = data()
    const shared = ref && theClient().channel(ref)
    const handle = shared && (said === undefined ? shared.presence() : shared.presence(said))
    if (handle) stops.push(handle.close)
    return follow(handle, handle || {})
  },
  useEvents(channel, listeners) {
    const ref = channel()
    const shared = ref && theClient().channel(ref)
    if (shared) stops.push(shared.on('message', (message) => listeners.message?.(message)))
    return follow(shared && shared.state)
  },
  useStream(name, options) {
    const ref = name()
    return follow(ref && theClient().stream(ref, options), ref ? {} : { text: '' })
  },
  // There is no component that they belong to.
  useMutation: () => ({}) as never,
  useRecord: () => ({}) as never,
  useOutbox: () => ({}) as never,
  mounted: () => {},
}

function stop(those: (() => void)[]): void {
  for (const stop of those) stop()
}

// Shows K25.
describe('without a framework', () => {
  let text = () => ''
  let shown: string | undefined
  cases({
    // What is new takes hold before the old lets go.
    async mount(component: Component, id = '') {
      if (id === shown) return
      shown = id
      const before = stops
      stops = []
      text = component(hooks, () => id)
      stop(before)
    },
    text: () => text(),
    act: (run) => run(),
    async unmount() {
      stop(stops)
      stops = []
      shown = undefined
    },
  })
})
