// @vitest-environment happy-dom
import { flushSync, mount, hydrate, onMount, unmount } from 'svelte'
import { render } from 'svelte/server'
import { fromStore, writable } from 'svelte/store'
import { describe } from 'vitest'
import * as svelte from '../../src/bindings/svelte.js'
import { useLiveChat } from '../../src/integrations/ai/svelte.js'
import { useDocument } from '../../src/integrations/yjs/svelte.js'
import { cases, type Component, type Hooks } from './cases/hooks.js'
import Page from './page.svelte'

// The same for a server.
const onServer = (await import('../../src/bindings/svelte.js?server' as string)) as typeof svelte
const { default: ServerPage } = (await import('./page.svelte?server' as string)) as { default: typeof Page }

const id = writable('')
const current = fromStore(id)
const props = (component: Component, hooks: Omit<Hooks, 'mounted'>) => ({ component, hooks: { ...hooks, useDocument, useLiveChat, mounted: onMount }, id: () => current.current })
let place = document.createElement('div')
let page: object | undefined
let shown: Component | undefined

async function act(run: () => unknown): Promise<void> {
  await run()
  flushSync()
}

// Shows K25.
describe('hooks of Svelte', () =>
  cases({
    mount: (component, given = '') =>
      act(() => {
        id.set(given)
        if (component !== shown) page = mount(Page, { target: place, props: props(component, svelte) })
        shown = component
      }),
    text: () => place.textContent ?? '',
    act,
    async unmount() {
      if (page) await unmount(page)
      page = shown = undefined
    },
    render: async (component) => render(ServerPage, { props: props(component, onServer) }).body,
    hydrate: (component, html) =>
      act(() => {
        place = document.createElement('div')
        place.innerHTML = html
        page = hydrate(Page, { target: place, props: props(component, svelte) })
      }),
  }))
