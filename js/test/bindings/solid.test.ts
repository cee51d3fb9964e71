// @vitest-environment happy-dom
import { createRenderEffect, createRoot, createSignal } from 'solid-js'
import { describe, expect, it } from 'vitest'
import manifest from '../../package.json' with { type: 'json' }
import type * as solid from '../../src/bindings/solid.js'
import { cases } from './cases/hooks.js'
import { solidDriver } from './solid.js'

const onServer = (await import('../../src/bindings/solid.js?server' as string)) as typeof solid

// Shows K25.
describe('hooks of Solid 1', () =>
  cases(
    solidDriver({
      createRoot,
      createSignal,
      show: (text, set) => createRenderEffect(() => set(text())),
      flush: () => {},
      render: async (component) => component({ ...onServer, mounted: () => {} }, () => '')(),
    }),
  ))

// Vite would bundle a second Solid with the hooks, in which nothing follows.
it('the package says to the Vite plugin of Solid that its hooks use the Solid of the application', () => {
  expect(manifest.exports['./solid']).toHaveProperty('solid')
})
