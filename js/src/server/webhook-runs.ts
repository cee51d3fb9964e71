// Keeps the webhook requests of one partition from running at the same time. The server sends one
// at a time, but it repeats a request that it has given up, whose callback may still be running.

/** A callback that has not settled after this long no longer holds back its partition. */
const STUCK_MS = 60_000

/** The events of one request, by the numbers of its first and its last. */
export interface Span {
  readonly epoch: string
  readonly first: number
  readonly last: number
}

/** The work on one request. */
export class Run {
  readonly span: Span
  /** The last event that is done. */
  handled: number | undefined
  /** When the current callback began, by `performance.now()`. */
  busySince = 0
  /** The server will not learn what this run does from now on, so it must start no callback. */
  abandoned = false

  constructor(span: Span) {
    this.span = span
  }
}

/** One partition in one handler. */
export class Lane {
  #active: { readonly run: Run; readonly ended: Promise<void>; readonly end: () => void } | undefined
  #newest: Run | undefined
  /** What abandoned runs have done. Their retries skip it, until a response has acknowledged it. */
  #unreported: { readonly epoch: string; readonly seq: number } | undefined

  /**
   * Waits until no other run is active, or until this one is abandoned. Call `leave` afterwards.
   */
  async enter(run: Run): Promise<void> {
    // Only a request that the server has given up is sent again.
    if (this.#newest && overlap(this.#newest.span, run.span)) this.#newest.abandoned = true
    this.#newest = run
    while (this.#active && !run.abandoned) {
      const patience = this.#active.run.busySince + STUCK_MS - performance.now()
      if (patience <= 0) break
      await within(patience, this.#active.ended)
    }
    if (run.abandoned) return
    let end = () => {}
    const ended = new Promise<void>((resolve) => {
      end = resolve
    })
    run.busySince = performance.now()
    this.#active = { run, ended, end }
  }

  /** Reports whether an abandoned run has handled an event already. */
  has(epoch: string, seq: number): boolean {
    return this.#unreported?.epoch === epoch && seq <= this.#unreported.seq
  }

  /** Ends a run. `reported` says that its response tells the server all that it has handled. */
  leave(run: Run, reported: boolean): void {
    const { epoch } = run.span
    const seq = run.handled
    if (seq !== undefined && !reported && !this.has(epoch, seq)) this.#unreported = { epoch, seq }
    if (seq !== undefined && reported && !this.has(epoch, seq + 1)) this.#unreported = undefined
    if (this.#active?.run !== run) return
    this.#active.end()
    this.#active = undefined
  }
}

function overlap(a: Span, b: Span): boolean {
  return a.epoch === b.epoch && a.first <= b.last && b.first <= a.last
}

/** Waits for a promise, but no longer than a time. */
export async function within(milliseconds: number, promise: Promise<unknown>): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined
  const timeout = new Promise((resolve) => {
    timer = setTimeout(resolve, milliseconds)
  })
  try {
    await Promise.race([promise, timeout])
  } finally {
    clearTimeout(timer)
  }
}
