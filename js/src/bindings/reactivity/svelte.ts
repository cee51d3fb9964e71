import { onMount, untrack } from 'svelte'
import { createSubscriber } from 'svelte/reactivity'
import { toStore } from 'svelte/store'
import * as make from '../signals.js'

/** Makes the hooks for Svelte. */
export const hook = make.createMaker({
  _value: make.valueOf,
  _signal() {
    let changed = () => {}
    const follow = createSubscriber((update) => {
      changed = update
    })
    return [follow, () => changed()]
  },
  _watch(read, run) {
    const store = toStore(read)
    onMount(() => {
      let last: unknown
      let stop: ReturnType<typeof run>
      const off = store.subscribe((value) => {
        if (stop && value === last) return
        stop?.()
        last = value
        stop = run(value)
      })
      return () => {
        off()
        stop?.()
      }
    })
  },
  _untracked: untrack,
  _member: (get) => ({ get }),
})
