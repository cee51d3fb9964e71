import { expect, it } from 'vitest'
import type { Client } from '../../src/client/client.js'
import { TidewireConnector } from '../../src/integrations/laravel/echo.js'
import { createStore } from '../../src/util/observable.js'

/** Joins a presence channel as bob. The result shows a roster, and returns all events. */
async function join() {
  const roster = createStore({ status: 'connecting', members: [] as object[], total: 0 })
  const state = createStore({ status: 'live' })
  const channel = { roster, state, on: () => () => {}, presence: () => ({ close() {} }) }
  const client = { channel: () => channel, connection: createStore({ status: 'connected', user: 'bob' }) }
  const heard: string[] = []
  new TidewireConnector({ client: client as unknown as Client })
    .presenceChannel('team')
    .here((all: string[]) => heard.push(all.join()))
    .joining((name: string) => heard.push(`+${name}`))
  await Promise.resolve()
  return (names: string[], total = names.length) => {
    roster._set({ status: 'live', members: names.map((id) => ({ id, data: id })), total })
    return heard
  }
}

it("Echo's here includes the user, also if the first roster does not", async () => {
  const show = await join()
  expect(show(['ann'])).toEqual([])
  expect(show(['ann', 'bob'])).toEqual(['ann,bob'])
  expect(show(['ann', 'bob', 'cy'])).toEqual(['ann,bob', '+cy'])
})

it("Echo's here does not wait for a user whom a full roster cannot list", async () => {
  const show = await join()
  expect(show(['ann'], 300)).toEqual(['ann'])
})
