/// <reference types="node" />
import { AsyncLocalStorage } from 'node:async_hooks'
import type { LateWrites } from './late.js'
import type { Recorder, Recording } from './recording.js'

/** An `AsyncLocalStorage`. It is declared here, so that applications need no types of Node. */
interface Storage {
  getStore(): Recorder | undefined
  run<T>(recorder: Recorder | undefined, run: () => T): T
}

/** What all code in a process that uses one Tidewire server shares. */
export interface Context {
  /** The recorder of the request that is running, if that is a GET request. */
  readonly storage: Storage
  /** For each copy of React on the server, a function that returns the recording of its render. */
  readonly renders: Map<unknown, () => Recording | undefined>
  /** The result of `trace` for each pool and connection that it has seen. */
  readonly traced: WeakMap<object, object>
  /** The causes that have been logged. */
  readonly warned: Set<string>
  /** The forms of the writes that the server has allowed in pages, the latest last. */
  readonly allowedWrites: Set<string>
  /** What each route has written after its responses. */
  readonly lateWrites: LateWrites
  /** No ticket is requested before this `performance.now()`. */
  pausedUntil: number
}

/** Returns the address of the server. */
export const urlOf = ({ url }: { readonly url?: string | URL | undefined }): string =>
  String(url || process.env.TIDEWIRE_URL || 'http://127.0.0.1:8080')

/**
 * Returns the context for a server. It is global, because Next.js bundles a module several times
 * and reloads it, while the application keeps the pool that an earlier copy has traced.
 */
export function contextOf(url: string): Context {
  const shared = globalThis as Record<symbol, Context | undefined>
  const key = Symbol.for(`tidewire endpoints ${url}`)
  shared[key] ??= {
    storage: new AsyncLocalStorage<Recorder | undefined>(),
    renders: new Map(),
    traced: new WeakMap(),
    warned: new Set(),
    allowedWrites: new Set(),
    lateWrites: new Map(),
    pausedUntil: 0,
  }
  return shared[key]
}

/** Returns the recording of the server components' render that is running, if one is. */
export function renderOf({ renders }: Context): Recording | undefined {
  for (const read of renders.values()) {
    const recording = read()
    if (recording) return recording
  }
  return undefined
}

/** Returns all that get a statement which runs now: the request's recorder, and the render's. */
export function recordersOf(context: Context): Recorder[] {
  return [context.storage.getStore(), renderOf(context)].filter((recorder) => recorder !== undefined)
}

export function warnOnce({ warned }: Context, cause: string, message: string): void {
  if (warned.has(cause)) return
  warned.add(cause)
  console.warn(`tidewire: ${message}`)
}
