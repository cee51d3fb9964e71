import { createElement as h, StrictMode, useEffect } from 'react'
import type { Root } from 'react-dom/client'
import * as react from '../../src/bindings/react.js'
import { useLiveChat } from '../../src/integrations/ai/react.js'
import { useDocument } from '../../src/integrations/yjs/react.js'
import type { Component, Driver, Hooks } from './cases/hooks.js'

interface ReactDom {
  readonly act: (run: () => Promise<void>) => Promise<void>
  readonly createRoot: (place: HTMLElement) => Root
  readonly hydrateRoot: (place: HTMLElement, page: React.ReactNode, options: object) => Root
  readonly renderToString: (page: React.ReactNode) => string
}

const hooks: Hooks = {
  useLiveChat: (options) => useLiveChat(options()),
  useDocument: (name) => useDocument(name()),
  useConnection: react.useConnection,
  useMessages: (channel, options) => react.useMessages(channel(), options),
  useLiveQuery: (query, options) => react.useLiveQuery(query(), options),
  usePresence: (channel, data) => react.usePresence(channel(), data?.()),
  useEvents: (channel, listeners, options) => react.useEvents(channel(), listeners, options),
  useMutation: react.useMutation,
  useStream: (name, options) => react.useStream(name(), options),
  useRecord: (record) => react.useRecord(record()),
  useOutbox: react.useOutbox,
  mounted: (run) => useEffect(run, []),
}

/** Renders the cases with a React, under StrictMode. */
export function reactDriver({ act, createRoot, hydrateRoot, renderToString }: ReactDom): Driver {
  Object.assign(globalThis, { IS_REACT_ACT_ENVIRONMENT: true })
  let place = document.createElement('div')
  let root: Root | undefined
  const Show = ({ component, id }: { component: Component; id: string }) => component(hooks, () => id)()
  const page = (component: Component, id: string) => h(StrictMode, null, h(Show, { component, id }))
  return {
    mount: (component, id = '') =>
      act(async () => {
        root ??= createRoot(place)
        root.render(page(component, id))
      }),
    text: () => place.textContent ?? '',
    act,
    unmount: () =>
      act(async () => {
        root?.unmount()
        root = undefined
      }),
    render: async (component) => renderToString(page(component, '')),
    hydrate: (component, html) =>
      act(async () => {
        place = document.createElement('div')
        place.innerHTML = html
        root = hydrateRoot(place, page(component, ''), { onRecoverableError: (error: unknown) => console.error(error) })
      }),
  }
}
