// Gives a unit suite the entries of Metro's bundle in place of the sources.
import { vi } from 'vitest'
import { generator } from '../../test/support/random.js'
import { testSeed } from '../../test/support/seed.js'
import { runBundle } from './bundle.js'

const AppState = { currentState: 'active', addEventListener: () => ({ remove() {} }) }
const globals = { provided: { 'react-native': { AppState, Platform: { OS: 'android' } } } }
const load = runBundle(globals)

// The suites replace or compare these globals, so the bundle must see the test's current ones.
const TIME = ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'queueMicrotask', 'Date', 'performance']
for (const name of [...TIME, 'fetch', 'console', 'Math', 'Error', 'localStorage']) {
  Object.defineProperty(globals, name, { get: () => Reflect.get(globalThis, name) })
}
Math.random = generator(testSeed())

vi.doMock('../../src/index.js', () => load('tidewire'))
vi.doMock('../../src/integrations/ai/index.js', () => load('tidewire/ai'))
vi.doMock('../../src/local/index.js', () => load('tidewire/local'))
