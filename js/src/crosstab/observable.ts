import { createListeners } from '../util/observable.js'

/** A value that changes. */
export interface Observable<T> {
  /** Returns the value: the same reference until it changes. */
  getSnapshot(): T
  /** Calls listener after each change. Returns a function that stops it. */
  subscribe(listener: () => void): () => void
}

/** An {@link Observable} that its owner sets. */
export interface Store<T> extends Observable<T> {
  set(value: T): void
}

export function createStore<T>(value: T): Store<T> {
  const listeners = createListeners()
  return {
    getSnapshot: () => value,
    subscribe: listeners._on,
    set(next) {
      if (next === value) return
      value = next
      listeners._emit()
    },
  }
}
