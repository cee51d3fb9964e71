import { expect, it, onTestFinished, vi } from 'vitest'
import { local } from '../../src/local/index.js'
import { settle, World } from '../support/fake.js'

// Ann's client runs on a server, whose Web Storage belongs to the whole process. If the client
// stored her there, the next request's client would take its user for Ann.
it.for(['localStorage', 'sessionStorage'])('a client on a server leaves the %s of Node alone', async (name) => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const touched = vi.fn(() => ({}))
  // The stub makes Vitest restore Node's own property afterwards.
  vi.stubGlobal(name, undefined)
  onTestFinished(() => void vi.unstubAllGlobals())
  Object.defineProperty(globalThis, name, { get: touched, configurable: true })

  const world = new World({ token: () => 'ann', local: local({ persist: true }) })
  await world.connect({ actor: 'ann' })
  await settle()
  expect(world.client.connection.getSnapshot()).toMatchObject({ status: 'connected', user: 'ann' })
  await world.client.signOut()

  expect(touched).not.toHaveBeenCalled()
})
