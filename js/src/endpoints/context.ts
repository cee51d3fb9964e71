/// <reference types="node" />
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Recording } from './recording.js'

/** An `AsyncLocalStorage`. It is declared here, so that applications need no types of Node. */
interface Storage {
  getStore(): Recording | undefined
  run<T>(recording: Recording | undefined, run: () => T): T
}

/** What all code in a process that uses one Tidewire server shares. */
export interface Context {
  /** The recording of the request that is running, if that is a live one. */
  readonly storage: Storage
  /** The result of `trace` for each pool and connection that it has seen. */
  readonly traced: WeakMap<object, object>
  /** The causes that have been logged. */
  readonly warned: Set<string>
  /** No ticket is requested before this `performance.now()`. */
  pausedUntil: number
}

/**
 * Returns the context for a server. It is global, because Next.js bundles a module several times
 * and reloads it, while the application keeps the pool that an earlier copy has traced.
 */
export function contextOf(url: string): Context {
  const shared = globalThis as Record<symbol, Context | undefined>
  const key = Symbol.for(`tidewire endpoints ${url}`)
  shared[key] ??= {
    storage: new AsyncLocalStorage<Recording | undefined>(),
    traced: new WeakMap(),
    warned: new Set(),
    pausedUntil: 0,
  }
  return shared[key]
}

export function warnOnce({ warned }: Context, cause: string, message: string): void {
  if (warned.has(cause)) return
  warned.add(cause)
  console.warn(`tidewire: ${message}`)
}
