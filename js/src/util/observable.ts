import { disposable, type Unsubscribe } from './dispose.js'

/** A value that changes: the shape of everything in this package that can be watched. */
export interface Observable<T> {
  /** Returns the value: the same reference until it changes. */
  getSnapshot(): T
  /**
   * Calls run with the value now, and after each change. Returns a function that stops it: from
   * then on run is not called, not even for a change that is being told.
   */
  subscribe(run: (value: T) => void): () => void
}

/** Options of everything that listens. */
export interface ListenOptions {
  /** Stops listening when it aborts. The returned function does the same. */
  readonly signal?: AbortSignal | undefined
}

/**
 * Runs off once: when the returned function is called or when signal aborts, whichever is first.
 */
export function disposer(off: () => void, signal?: AbortSignal): Unsubscribe {
  let done = false
  const dispose = () => {
    if (done) return
    done = true
    signal?.removeEventListener('abort', dispose)
    off()
  }
  signal?.addEventListener('abort', dispose)
  if (signal?.aborted) dispose()
  return disposable(dispose, dispose)
}

/** A set of listeners. One function added twice is called twice. */
export function createListeners<Args extends unknown[] = []>() {
  const entries = new Set<(...args: Args) => void>()
  return {
    _on(listener: (...args: Args) => void): () => void {
      const entry = (...args: Args) => call(listener, ...args)
      entries.add(entry)
      return () => entries.delete(entry)
    },

    _busy: () => entries.size > 0,

    /** Calls all that are there when it starts, but for those that are stopped meanwhile. */
    _emit(...args: Args): void {
      for (const entry of [...entries]) if (entries.has(entry)) entry(...args)
    },
  }
}

/** Calls listener. An error is reported: the others are called all the same. */
function call<Args extends unknown[]>(listener: (...args: Args) => void, ...args: Args): void {
  try {
    listener(...args)
  } catch (error) {
    report(error)
  }
}

/** An {@link Observable} that its owner sets. One with the same members changes nothing. */
export interface Store<T> extends Observable<T> {
  _set(value: T): void
  /** Whether somebody watches. */
  _busy(): boolean
}

/**
 * A store with a value. `tell` gets the function that calls the listeners, and may call it later;
 * it is always the same function. `watched` hears when the first listener comes and when the last
 * is gone.
 */
export function createStore<T extends object>(value: T, tell = (emit: () => void) => emit(), watched = (_: boolean) => {}): Store<T> {
  const listeners = createListeners<[T]>()
  const emit = () => listeners._emit(value)
  return {
    getSnapshot: () => value,
    subscribe(run) {
      watched(true)
      const off = listeners._on(run)
      call(run, value)
      return disposer(() => {
        off()
        if (!listeners._busy()) watched(false)
      })
    },
    _set(next) {
      if (Object.keys({ ...value, ...next }).every((key) => value[key as keyof T] === next[key as keyof T])) return
      value = next
      tell(emit)
    },
    _busy: listeners._busy,
  }
}

/** Shows an error of a listener as uncaught, as the browser does for event listeners. */
export function report(error: unknown): void {
  const show = globalThis.reportError ?? console.error
  show(error)
}

/** What a function of the application gives. One that throws is reported, and stops no write. */
export function attempt<T>(run: () => T): T | undefined {
  try {
    return run()
  } catch (error) {
    report(error)
    return
  }
}
