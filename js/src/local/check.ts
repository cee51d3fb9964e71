import { canonical } from '../query/checksum.js'
import type { Shown, Store } from './store.js'
import type { Update } from './types.js'

// Bundlers replace it, and leave out what is for development. A page without one is a production.
declare const process: { readonly env: { readonly NODE_ENV?: string } }

/**
 * Runs a prediction for the first time. While an application is being developed it tells what is
 * wrong with it: that it throws, or that it gives something else when it is run again, as it will
 * be with each change from the server.
 */
export function checked(name: string, store: Store, prediction: Update): void {
  // A generated increment is not idempotent, and need not be.
  if (!prediction._steps && typeof process !== 'undefined' && process.env.NODE_ENV !== 'production') {
    const say = (what: string) => console.warn(`tidewire: the prediction of ${name} ${what}`)
    const { now } = Date
    const { random } = Math
    const forbidden = (what: string, instead: string) => () => {
      throw new Error(`${what} is another one in each replay: use ${instead}`)
    }
    Date.now = forbidden('Date.now', 'tx.now')
    Math.random = forbidden('Math.random', 'the input')
    try {
      const again = new Map<string, Shown>()
      store._preview(prediction, again)
      const text = () => canonical([...again].map(([name, { row }]) => [name, row]))
      const first = text()
      store._preview(prediction, again)
      if (text() !== first) say('gives something else when it is applied to its own result')
    } catch (error) {
      say(`throws, so the page does not show the write before the server has it: ${String(error)}`)
      prediction._run = () => {}
    } finally {
      Date.now = now
      Math.random = random
    }
  }
  try {
    prediction._touched = store._preview(prediction)
  } catch {
    prediction._run = () => {}
  }
}
