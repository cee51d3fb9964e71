// @vitest-environment happy-dom
// @isolate: Angular's server platform adds globals, and replaces the DOM's adapter for good.
import '@angular/compiler'
import { afterNextRender, type ApplicationRef, Component as component, isSignal, provideZonelessChangeDetection, signal, type Type } from '@angular/core'
import { bootstrapApplication } from '@angular/platform-browser'
import { provideServerRendering, renderApplication } from '@angular/platform-server'
import { describe, vi } from 'vitest'
import * as angular from '../../src/bindings/angular.js'
import { useLiveChat } from '../../src/integrations/ai/angular.js'
import { useDocument } from '../../src/integrations/yjs/angular.js'
import { cases, type Component, type Hooks } from './cases/hooks.js'

/** Gives the values of signals as members. */
function read(members: object): never {
  const get = (_: object, name: string) => {
    const member = Reflect.get(members, name) as unknown
    return isSignal(member) ? member() : member
  }
  return new Proxy({}, { get: get as never }) as never
}

const hooks: Hooks = {
  useLiveChat: (options) => read(useLiveChat(options)),
  useDocument: (name) => read(useDocument(name)),
  useConnection: (options) => read(angular.useConnection(options)),
  useMessages: (channel, options) => read(angular.useMessages(channel, options)),
  useLiveQuery: (query, options) => read(angular.useLiveQuery(query, options)),
  usePresence: (channel, data) => read(angular.usePresence(channel, data)),
  useEvents: (channel, listeners, options) => read(angular.useEvents(channel, listeners, options)),
  useMutation: angular.useMutation,
  useStream: (name, options) => read(angular.useStream(name, options)),
  useRecord: (record) => read(angular.useRecord(record)),
  useOutbox: () => read(angular.useOutbox()),
  mounted: (run) => afterNextRender(run),
}

const id = signal('')
let place: HTMLElement
let app: ApplicationRef | undefined
let shown: Component | undefined

const providers = [provideZonelessChangeDetection()]
const Page = component({ selector: 'app-page', template: '{{ text() }}' })(
  class {
    readonly text = (shown as Component)(hooks, id)
  },
) as Type<unknown>

async function open(page: Component): Promise<void> {
  shown = page
  place = document.body.appendChild(document.createElement('app-page'))
  app = await bootstrapApplication(Page, { providers })
}

async function act(run: () => unknown): Promise<void> {
  await run()
  app?.tick()
}

// The server platform assigns its own classes to globals, and Vitest passes them on to happy-dom.
const browserClasses = Object.getOwnPropertyNames(globalThis)
  .filter((name) => /^[A-Z]/.test(name))
  .map((name) => [name, Reflect.get(globalThis, name)] as const)
  .filter(([, value]) => typeof value === 'function')

function restoreBrowserClasses(): void {
  for (const [name, original] of browserClasses) {
    if (Reflect.get(globalThis, name) !== original) Reflect.set(globalThis, name, original)
  }
}

// Shows K25.
describe('hooks of Angular', () =>
  cases({
    mount: (page, given = '') =>
      act(async () => {
        id.set(given)
        if (page !== shown) await open(page)
      }),
    text: () => place.textContent,
    act,
    async unmount() {
      app?.destroy()
      app = shown = undefined
    },
    async render(page) {
      shown = page
      Object.assign(globalThis, { ngServerMode: true })
      const server = { providers: [...providers, provideServerRendering()] }
      const rendered = renderApplication((context) => bootstrapApplication(Page, server, context), { document: '<app-page></app-page>' })
      const [html] = await Promise.all([rendered, vi.advanceTimersByTimeAsync(100)])
      Object.assign(globalThis, { ngServerMode: false }) // as in another process
      restoreBrowserClasses()
      shown = undefined
      return html
    },
    hydrate: (page) => act(() => open(page)),
  }))
