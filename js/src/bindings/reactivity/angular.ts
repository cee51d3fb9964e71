import { afterNextRender, computed, effect, Injector, inject, signal, untracked } from '@angular/core'
import * as make from '../signals.js'

/** Makes the hooks for Angular. */
export const hook = make.createMaker({
  _value: make.valueOf,
  _signal() {
    const changes = signal(0)
    return [changes, () => changes.update((n) => n + 1)]
  },
  _watch(read, run) {
    const injector = inject(Injector)
    const value = computed(read)
    // Not before: on a server nothing is followed, and the first render in the browser is equal.
    afterNextRender(() =>
      effect(
        (onCleanup) => {
          const now = value()
          onCleanup(untracked(() => run(now)) ?? (() => {}))
        },
        { injector },
      ),
    )
  },
  _untracked: untracked,
  _member: (get) => ({ value: computed(get) }),
})
