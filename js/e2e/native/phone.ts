// A phone keeps its storage and keychain while runs of an application come and go.
import { setImmediate as nextTask } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { type Load, runBundle } from './bundle.js'
import { type Network, networkGlobals } from './network.js'

// On Android, AsyncStorage holds this many bytes, and cannot read back a larger value than this.
const ANDROID_CAPACITY = 6 * 2 ** 20
const ANDROID_READABLE = 2 * 2 ** 20

export class Phone {
  readonly url: string
  readonly items = new Map<string, string>()
  readonly keychain = new Map<string, { value: string; isReadableWhenLocked: boolean }>()
  system: 'android' | 'ios' = 'android'
  isLocked = false
  /** The storage rejects a write that would make it hold more characters. */
  capacity = Number.POSITIVE_INFINITY

  constructor(server: { readonly url: string }) {
    this.url = `${server.url}/v1/socket`
  }

  /** Returns all stored values as one text. */
  stored(): string {
    return [...this.items.values()].join('')
  }

  getItem(key: string): string | null {
    const value = this.items.get(key) ?? null
    if (this.system === 'android' && Buffer.byteLength(value ?? '') > ANDROID_READABLE) {
      throw new Error('Row too big to fit into CursorWindow')
    }
    return value
  }

  setItem(key: string, value: string): void {
    const items = [...new Map(this.items).set(key, value)]
    const characters = items.reduce((sum, [, text]) => sum + text.length, 0)
    const bytes = items.flat().reduce((sum, text) => sum + Buffer.byteLength(text), 0)
    const isFull = characters > this.capacity || (this.system === 'android' && bytes > ANDROID_CAPACITY)
    if (isFull) throw new Error('database or disk is full')
    this.items.set(key, value)
  }

  getSecret(key: string): string | null {
    const secret = this.keychain.get(key)
    if (this.isLocked && secret?.isReadableWhenLocked === false) throw new Error('User interaction is not allowed')
    return secret?.value ?? null
  }

  launch(network: Network, globals: object = {}): Application {
    return new Application(this, network, globals)
  }
}

/** One run of an application. After `end`, its timers, storage calls and requests do nothing. */
export class Application {
  readonly phone: Phone
  readonly load: Load
  readonly warnings: string[] = []
  /** The application ends when this many further storage calls have taken effect. */
  callsLeft = Number.POSITIVE_INFINITY
  readonly #ended = new AbortController()
  readonly #listeners = new Set<(state: string) => void>()
  #openCalls = 0

  readonly #appState = {
    currentState: 'active',
    addEventListener: (_: 'change', listener: (state: string) => void) => {
      this.#listeners.add(listener)
      return { remove: () => this.#listeners.delete(listener) }
    },
  }

  /** This stands for `AsyncStorage`. Each call takes effect in a later task. */
  readonly storage = {
    getItem: (key: string) => this.#call(() => this.phone.getItem(key)),
    removeItem: (key: string) => this.#call(() => this.phone.items.delete(key)),
    getAllKeys: () => this.#call(() => [...this.phone.items.keys()]),
    setItem: (key: string, value: string) => this.#call(() => this.phone.setItem(key, value)),
  }

  constructor(phone: Phone, network: Network, globals: object) {
    this.phone = phone
    const whileRunning = (run: () => void) => () => this.hasEnded || run()
    const components = ['Button', 'ScrollView', 'Switch', 'Text', 'TextInput', 'View'].map((name) => [name, name])
    const { keychain } = phone
    this.load = runBundle({
      ...networkGlobals(network, this.#ended.signal),
      setTimeout: (run: () => void, ms: number) => setTimeout(whileRunning(run), ms),
      setInterval: (run: () => void, ms: number) => setInterval(whileRunning(run), ms),
      clearTimeout,
      clearInterval,
      queueMicrotask,
      performance,
      console: { ...console, warn: (text: string) => this.warnings.push(text) },
      process: { env: { EXPO_PUBLIC_TIDEWIRE_URL: phone.url } },
      provided: {
        'react-native': {
          ...Object.fromEntries(components),
          AppState: this.#appState,
          Platform: { OS: phone.system },
          StyleSheet: { create: Object },
        },
        'async-storage': this.storage,
        'expo-secure-store': {
          AFTER_FIRST_UNLOCK: 'after first unlock',
          getItem: (key: string) => phone.getSecret(key),
          getItemAsync: async (key: string) => phone.getSecret(key),
          setItemAsync: async (key: string, value: string, options?: { keychainAccessible?: string }) =>
            keychain.set(key, { value, isReadableWhenLocked: options?.keychainAccessible === 'after first unlock' }),
          deleteItemAsync: async (key: string) => keychain.delete(key),
        },
      },
      ...globals,
    })
    onTestFinished(() => this.end())
  }

  get hasEnded(): boolean {
    return this.#ended.signal.aborted
  }

  enter(state: 'active' | 'inactive' | 'background'): void {
    this.#appState.currentState = state
    for (const listener of [...this.#listeners]) listener(state)
  }

  /** Waits until no storage call is open, or the application has ended. */
  async idle(): Promise<void> {
    do await nextTask()
    while (this.#openCalls && !this.hasEnded)
  }

  /** Ends the application as its user does: it goes to the background first. */
  async close(): Promise<void> {
    this.enter('background')
    await this.idle()
    this.end()
  }

  /** Ends the application without notice. */
  end(): void {
    this.#ended.abort()
  }

  async #call<T>(effect: () => T): Promise<T> {
    const never = new Promise<T>(() => {})
    this.#openCalls++
    await nextTask()
    this.#openCalls--
    if (this.hasEnded) return never
    const result = effect()
    this.callsLeft--
    if (this.callsLeft === 0) this.end()
    return this.hasEnded ? never : result
  }
}
