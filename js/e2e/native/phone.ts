// A phone keeps its storage and keychain while runs of an application come and go.
import { setImmediate as nextTask } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { type Load, runBundle } from './bundle.js'
import { type Network, networkGlobals } from './network.js'

export class Phone {
  readonly url: string
  readonly items = new Map<string, string>()
  readonly keychain = new Map<string, string>()
  /** The storage rejects a write that would make it hold more characters. */
  capacity = Number.POSITIVE_INFINITY

  constructor(server: { readonly url: string }) {
    this.url = `${server.url}/v1/socket`
  }

  /** Returns all stored values as one text. */
  stored(): string {
    return [...this.items.values()].join('')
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
    getItem: (key: string) => this.#call(() => this.phone.items.get(key) ?? null),
    removeItem: (key: string) => this.#call(() => this.phone.items.delete(key)),
    getAllKeys: () => this.#call(() => [...this.phone.items.keys()]),
    setItem: (key: string, value: string) =>
      this.#call(() => {
        const growth = value.length - (this.phone.items.get(key)?.length ?? 0)
        if (this.phone.stored().length + growth > this.phone.capacity) throw new Error('database or disk is full')
        this.phone.items.set(key, value)
      }),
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
        'react-native': { ...Object.fromEntries(components), AppState: this.#appState, StyleSheet: { create: Object } },
        'async-storage': this.storage,
        'expo-secure-store': {
          getItem: (key: string) => keychain.get(key) ?? null,
          getItemAsync: async (key: string) => keychain.get(key) ?? null,
          setItemAsync: async (key: string, value: string) => keychain.set(key, value),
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
