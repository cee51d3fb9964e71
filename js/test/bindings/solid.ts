import { createEffect } from 'solid-js'
import * as solid from '../../src/bindings/solid.js'
import { useLiveChat } from '../../src/integrations/ai/solid.js'
import { useDocument } from '../../src/integrations/yjs/solid.js'
import type { Component, Driver, Hooks } from './cases/hooks.js'

const hooks: Hooks = {
  useDocument,
  useLiveChat,
  ...solid,
  // Solid 1 gives run to the first function, and Solid 2 calls it afterwards.
  mounted: (run) => createEffect((given: unknown) => void (given === run && run()), run),
}

/** What the cases need of Solid 1 or 2. */
export interface Solid {
  createRoot(run: (dispose: () => void) => void): void
  createSignal(value: string): readonly [get: () => string, set: (value: string) => void]
  /** Shows a text, and again when it changes. */
  show(text: () => string, set: (text: string) => void): void
  flush(): void
  render?: Driver['render']
}

/** Shows the cases with a Solid. Its text is all that a page has. */
export function solidDriver({ createRoot, createSignal, show, flush, render }: Solid): Driver {
  const [id, setId] = createSignal('')
  let shown: Component | undefined
  let end = () => {}
  let texts: string[] = []

  async function act(run: () => unknown): Promise<void> {
    await run()
    flush()
  }
  function open(component: Component): void {
    shown = component
    texts = []
    createRoot((dispose) => {
      end = dispose
      show(component(hooks, id), (text) => void texts.push(text))
    })
  }
  return {
    mount: (component, given = '') =>
      act(() => {
        setId(given)
        flush()
        if (component !== shown) open(component)
      }),
    text: () => texts.at(-1) ?? '',
    act,
    unmount: () =>
      act(() => {
        end()
        shown = undefined
      }),
    ...(render && { render }),
    async hydrate(component, html) {
      await act(() => open(component))
      if (texts[0] !== html) throw new Error(`the browser begins with ${texts[0]}, the server with ${html}`)
    },
  }
}
