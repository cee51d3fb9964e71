import type { LinkedClient } from '../client/client.js'
import type { RecordRef } from '../definitions/tx.js'
import { nameOf, renamed } from '../mutation/keys.js'
import type { MessageFrame } from '../protocol/frames.js'
import { createListeners, type Observable } from '../util/observable.js'
import type { Overlay } from './overlay.js'
import { equal } from './record-set.js'
import type { RecordState } from './types.js'

/** Single records: their observers, and those that a backend publishes on channels. */
export class Records {
  readonly #client: LinkedClient
  readonly #overlay: Overlay
  readonly #observed = new Set<{ _check(): void }>()

  constructor(client: LinkedClient, overlay: Overlay) {
    this.#client = client
    this.#overlay = overlay
  }

  /** Takes the records of a backend's message. One with `from` is a client's, and not trusted. */
  _receive({ from, data }: MessageFrame): void {
    const records = (data as { readonly records?: unknown } | null)?.records
    if (from || !Array.isArray(records)) return
    for (const record of records) {
      if (typeof record?.of === 'string' && typeof record.row === 'object') this.#overlay._store._adopt(record)
    }
    this.#overlay._refresh()
  }

  /** Notifies the observers of records that have changed. */
  _notify(): void {
    for (const observer of this.#observed) observer._check()
  }

  _observe(ref: RecordRef): Observable<RecordState> {
    return this.#client._shared('record', nameOf(ref.of, ref.id), () => {
      const listeners = createListeners<[RecordState]>()
      let state = this.#read(ref)
      let notified = state
      const emit = () => listeners._emit(state)
      const observer = {
        getSnapshot: () => {
          const next = this.#read(ref)
          const same = next.row === state.row || (next.row && state.row && equal(next.row, state.row))
          if (!same || next.pending !== state.pending) state = next
          return state
        },
        subscribe: (listener: (state: RecordState) => void) => {
          if (!listeners._busy()) notified = observer.getSnapshot()
          this.#observed.add(observer)
          const stop = listeners._on(listener)
          listener(observer.getSnapshot())
          return () => {
            stop()
            if (!listeners._busy()) this.#observed.delete(observer)
          }
        },
        _check: () => {
          if (observer.getSnapshot() === notified) return
          notified = state
          this.#client._hub.notify(emit)
        },
        _forget() {},
      }
      return observer
    })
  }

  #read({ of, id }: RecordRef): RecordState {
    const store = this.#overlay._store
    const key = renamed(id, store._keyOf)
    return { row: store._get(of, key), pending: this.#overlay._pendingOn(nameOf(of, key)).length > 0 }
  }
}
