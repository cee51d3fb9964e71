// @vitest-environment happy-dom
import { describe } from 'vitest'
import { type App, createSSRApp, createApp, h, nextTick, onMounted, proxyRefs, ref } from 'vue'
import { renderToString } from 'vue/server-renderer'
import * as vue from '../../src/bindings/vue.js'
import { useLiveChat } from '../../src/integrations/ai/vue.js'
import { useDocument } from '../../src/integrations/yjs/vue.js'
import { cases, type Component, type Hooks } from './cases/hooks.js'

const hooks: Hooks = {
  useLiveChat: (options) => proxyRefs(useLiveChat(options)) as never,
  useDocument: (name) => proxyRefs(useDocument(name)) as never,
  useConnection: (options) => proxyRefs(vue.useConnection(options)) as never,
  useMessages: (channel, options) => proxyRefs(vue.useMessages(channel, options)) as never,
  useLiveQuery: (query, options) => proxyRefs(vue.useLiveQuery(query, options)) as never,
  usePresence: (channel, data) => proxyRefs(vue.usePresence(channel, data)) as never,
  useEvents: (channel, listeners, options) => proxyRefs(vue.useEvents(channel, listeners, options)) as never,
  useMutation: vue.useMutation,
  useStream: (name, options) => proxyRefs(vue.useStream(name, options)) as never,
  useRecord: (record) => proxyRefs(vue.useRecord(record)) as never,
  useOutbox: () => proxyRefs(vue.useOutbox()) as never,
  mounted: onMounted,
}

let place = document.createElement('div')
let app: App | undefined
let shown: Component | undefined
const given = ref('')
const page = (component: Component) => ({
  setup() {
    const text = component(hooks, () => given.value)
    return () => h('p', text())
  },
})

// Shows K25.
describe('hooks of Vue', () =>
  cases({
    async mount(component, id = '') {
      given.value = id
      if (component !== shown) {
        shown = component
        app = createApp(page(component))
        app.mount(place)
      }
      await nextTick()
    },
    text: () => place.textContent ?? '',
    async act(run) {
      await run()
      await nextTick()
    },
    async unmount() {
      app?.unmount()
      app = shown = undefined
    },
    render: (component) => renderToString(createSSRApp(page(component))),
    async hydrate(component, html) {
      place = document.createElement('div')
      place.innerHTML = html
      app = createSSRApp(page(component))
      app.mount(place)
    },
  }))
