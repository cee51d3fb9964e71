const MAX_MS = 0x7fff_ffff

/** One timeout at a time. */
export function createTimer() {
  let id: ReturnType<typeof setTimeout> | undefined

  const self = {
    /** Whether something will be called. */
    get _on(): boolean {
      return id !== undefined
    },

    /**
     * Calls call after ms, or the longest time that browsers take, instead of what was set before.
     */
    _set(ms: number, call: () => void): void {
      self._clear()
      id = setTimeout(
        () => {
          id = undefined
          call()
        },
        Math.min(ms, MAX_MS),
      )
    },

    _clear(): void {
      clearTimeout(id)
      id = undefined
    },
  }
  return self
}

export type Timer = ReturnType<typeof createTimer>

/** Calls run with a signal that aborts after ms. React Native has no `AbortSignal.timeout`. */
export async function withTimeout<T>(ms: number, run: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const limit = new AbortController()
  const timer = setTimeout(() => limit.abort(new Error('no response in time')), ms)
  try {
    return await run(limit.signal)
  } finally {
    clearTimeout(timer)
  }
}
