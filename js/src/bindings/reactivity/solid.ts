import { createEffect, createMemo, createSignal, onCleanup, untrack } from 'solid-js'
import * as make from '../signals.js'

/** Makes the hooks for Solid. */
export const hook = make.createMaker({
  _value: make.valueOf,
  _signal() {
    const [follow, set] = createSignal({})
    return [follow, () => void set({})]
  },
  _watch(read, run) {
    const value = createMemo(read)
    // Solid 2 gives the value to the second function. Solid 1 gives the second to the first.
    const apply = (now: ReturnType<typeof value>) => run(now)
    createEffect((given: unknown) => {
      const now = value()
      if (given !== apply) return now
      const stop = untrack(() => apply(now))
      if (stop) onCleanup(stop)
      return apply
    }, apply)
  },
  _untracked: untrack,
  _member: (get) => ({ get }),
})
