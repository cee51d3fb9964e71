import { computed, onMounted, shallowRef, toValue, triggerRef, watch } from 'vue'
import * as make from '../signals.js'

/** Makes the hooks for Vue. */
export const hook = make.createMaker({
  _value: toValue,
  _signal() {
    const signal = shallowRef()
    return [() => signal.value, () => triggerRef(signal)]
  },
  _watch(read, run) {
    // Not before: on a server nothing is followed, and the first render in the browser is equal.
    onMounted(() =>
      watch(read, (value, _, onCleanup) => onCleanup(run(value) ?? (() => {})), { immediate: true, flush: 'post' }),
    )
  },
  _untracked: (run) => run(),
  _member: (get) => ({ value: computed(get) }),
})
