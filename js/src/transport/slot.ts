// A browser has six connections to a host over HTTP/1.1. Two stay free for sends and mutations.
const SLOTS = 4

/**
 * The right to keep a request open. Over HTTP/1.1, the tabs of a browser share a few connections,
 * and open requests would take them all. So a hidden tab has no slot, and the visible ones compete
 * for Web Locks. Without those, as on a page without TLS, every visible tab has a slot.
 */
export class Slot {
  readonly #name: string
  readonly #observer: PerformanceObserver | undefined
  #multiplexed = false
  #release: (() => void) | undefined

  /** Must be made before the request to the URL, which shows the version of HTTP. */
  constructor(url: string) {
    this.#name = `tidewire:slot:${/\/\/([^/]*)/.exec(url)?.[1]}`
    if (!isBrowser() || !globalThis.PerformanceObserver) return
    this.#observer = new PerformanceObserver((list) => {
      const [entry] = list.getEntriesByName(url) as PerformanceResourceTiming[]
      if (!entry) return
      this.#multiplexed = /^h[23]/.test(entry.nextHopProtocol)
      this.#observer?.disconnect()
    })
    this.#observer.observe({ entryTypes: ['resource'] })
  }

  /** Whether this tab must give up its slot now. */
  get _yields(): boolean {
    return !this.#multiplexed && isHidden()
  }

  /** Returns whether the next request may stay open. A slot is kept from one call to the next. */
  async _take(): Promise<boolean> {
    if (this._yields || this.#multiplexed) {
      this.#free()
      return this.#multiplexed
    }
    const locks = isBrowser() ? navigator.locks : undefined
    for (let i = 0; locks && !this.#release && i < SLOTS; i++) await this.#lock(locks, `${this.#name}:${i}`)
    return !locks || !!this.#release
  }

  _close(): void {
    this.#observer?.disconnect()
    this.#free()
  }

  #free(): void {
    this.#release?.()
    this.#release = undefined
  }

  #lock(locks: LockManager, name: string): Promise<void> {
    return new Promise((decided) => {
      const hold = (lock: Lock | null) =>
        new Promise<void>((release) => {
          if (lock) this.#release = release
          else release()
          decided()
        })
      locks.request(name, { ifAvailable: true }, hold).catch(() => {
        this.#release = () => {} // A page that may not use locks is like one without them.
        decided()
      })
    })
  }
}

/** Pages and their workers have this property, and servers do not. */
const isBrowser = () => 'isSecureContext' in globalThis

export const isHidden = () => globalThis.document?.visibilityState === 'hidden'
