// Starts the pages, after the guide's code in app.js.
import { router } from '@inertiajs/core'
import * as reactHooks from '@laravel/echo-react'
import * as vueHooks from '@laravel/echo-vue'
import { createElement } from 'react'
import { createRoot } from 'react-dom/client'
import { TidewireConnector } from 'tidewire/echo'
import { createApp } from 'vue'
import { client } from './app.js'
import { follow } from './follow.js'

Object.assign(window, { client, follow })

window.show = (tasks) => {
  const list = document.querySelector('#inertia') ?? document.querySelector('main')
  list.replaceChildren(...tasks.map(({ title }) => Object.assign(document.createElement('li'), { textContent: title })))
}

const root = document.querySelector('#inertia')
if (root) {
  const initialPage = { flash: {}, ...JSON.parse(root.dataset.page) }
  show(initialPage.props.tasks)
  router.init({
    initialPage,
    resolveComponent: (name) => name,
    swapComponent: async ({ page }) => show(page.props.tasks),
  })
}

// This imitates the request of Livewire 3, and its morphing of an attribute.
const hooks = { request: new Set(), commit: new Set() }
window.Livewire = {
  hook(name, listener) {
    hooks[name].add(listener)
    return () => hooks[name].delete(listener)
  },
  find: (id) => ({
    __instance: { name: 'tasks', effects: {}, snapshot: { data: {}, memo: {} } },
    async $refresh() {
      const snapshot = JSON.stringify({ memo: { id, name: 'tasks' } })
      const body = JSON.stringify({ components: [{ snapshot, updates: {}, calls: [] }] })
      const options = { method: 'POST', body, headers: { 'Content-Type': 'application/json', 'X-Livewire': '' } }
      const responders = []
      const request = { options, respond: (responder) => responders.push(responder), fail() {} }
      for (const listener of hooks.request) listener(request)
      const response = await fetch('/livewire/update', options)
      for (const responder of responders) responder({ status: response.status, response })
      if (!response.ok) return
      const { html } = (await response.json()).components[0].effects
      const next = new DOMParser().parseFromString(html, 'text/html').querySelector('ul')
      document.querySelector('ul').innerHTML = next.innerHTML
      document.querySelector('ul').dataset.tidewire = next.dataset.tidewire
    },
  }),
}

window.heard = []
window.mountHooks = () => {
  const use = (hooks, name) => {
    hooks.useEcho('team.1', 'Said', ({ text }) => heard.push(`${name} ${text}`))
    return hooks.useConnectionStatus()
  }
  const place = () => document.querySelector('main').appendChild(document.createElement('p'))
  reactHooks.configureEcho({ broadcaster: TidewireConnector, client })
  vueHooks.configureEcho({ broadcaster: TidewireConnector, client })
  createRoot(place()).render(createElement(() => use(reactHooks, 'react')))
  createApp({
    setup: () =>
      (
        (status) => () =>
          status.value
      )(use(vueHooks, 'vue')),
  }).mount(place())
}
