import { inDevelopment } from '../util/development.js'
import { report } from '../util/observable.js'
import { createTimer } from '../util/timer.js'
import { type Answer, type Coverage, coverageOf } from './answers.js'
import { STREAMED } from './attempt.js'
import { waitsForText } from './drafts.js'
import { explain, Follower, INTERVAL_MS, type Reason, type RefreshState, type Subject } from './follower.js'
import { type Refresher, type RefreshOptions, refresherOf, type SignalSource } from './refresher.js'
import { NO_TICKET } from './signals.js'

/** How long the next ticket may take once `refetch` has settled, and while it has not. */
const SETTLED_MS = 4000
const UNSETTLED_MS = 25_000

/** Options of {@link whenChanged}. */
export interface WhenChangedOptions extends RefreshOptions {
  /**
   * The data that came with the ticket. It shows whether a ticket has missed a change, after which
   * the page polls. Without it, a check runs every 5 minutes.
   */
  readonly data?: unknown
  /** Says that `refetch` cannot overwrite unsent text, and so need not wait for that. */
  readonly keepsText?: boolean | undefined
  /** Gets the state at first, and at each change. */
  readonly onState?: ((state: RefreshState) => void) | undefined
}

/** The arguments of one call. */
interface Call extends WhenChangedOptions {
  readonly ticket: string
  readonly refetch: () => unknown
}

/**
 * Calls `refetch` when the rows behind a ticket have changed, and now and then as a check. Returns
 * a function that stops it: call that when the next ticket has arrived. Until then `refetch` is
 * repeated, up to 30 s apart. Without a ticket, it does nothing.
 *
 * If `refetch` returns or throws the `Response`, the page heeds status 401 and 429.
 */
export function whenChanged(
  source: SignalSource,
  ticket: string | null | undefined,
  refetch: () => unknown,
  options: WhenChangedOptions = {},
): () => void {
  if (!ticket) return () => {}
  const refresher = refresherOf(source, options)
  const views = viewsOf.get(refresher) ?? new Views(refresher)
  viewsOf.set(refresher, views)
  return views.add({ ...options, ticket, refetch })
}

const viewsOf = new WeakMap<Refresher, Views>()

/** One call of `refetch`, until the next ticket has arrived or is overdue. */
interface Run {
  readonly refetch: () => unknown
  /** The latest signal from before the call. */
  readonly after: string | undefined
  readonly startedAt: number
}

/** Something on the page that has a ticket. It outlives a call, if the next one replaces that. */
class View implements Subject {
  readonly follower: Follower
  readonly isRepeatable = true
  call: Call
  run: Run | undefined

  readonly #createdAt = performance.now()
  readonly #start: (reason: Reason) => void

  constructor(refresher: Refresher, call: Call, start: (leader: View, reason: Reason) => void) {
    this.call = call
    this.follower = new Follower(refresher, this, { isBlind: call.data === undefined })
    this.#start = (reason) => start(this, reason)
  }

  get name(): string {
    return `the view with ${this.call.refetch.name || 'whenChanged'}()`
  }

  waitsForText(): boolean {
    return !this.call.keepsText && waitsForText()
  }

  startAt(dueAt: number): number {
    return Math.max(dueAt, this.#createdAt + INTERVAL_MS)
  }

  refetch(reason: Reason): void {
    this.#start(reason)
  }

  onState(state: RefreshState): void {
    try {
      this.call.onState?.(state)
    } catch (error) {
      report(error)
    }
  }

  /** Reports whether a refetch of another view is likely to bring this one its next ticket. */
  sharesWith({ call }: View): boolean {
    return call.refetch === this.call.refetch || (call.ticket === this.call.ticket && call.ticket !== NO_TICKET)
  }
}

/**
 * The views of a page. An application stops one call and makes another for each ticket, as an
 * effect of React does. The calls that end and begin in one task are paired in their order, so a
 * view keeps its pace and its trust, and knows which signal its new ticket is an answer to.
 */
class Views {
  readonly #refresher: Refresher
  readonly #views = new Map<Call, View>()
  readonly #timer = createTimer()
  #begun: Call[] = []
  #stopped: View[] = []
  /** The page's address at the last pairing or refetch. Views on another page are other views. */
  #address: string | undefined

  constructor(refresher: Refresher) {
    this.#refresher = refresher
  }

  add(call: Call): () => void {
    this.#begun.push(call)
    this.#pairSoon()
    return () => this.#stop(call)
  }

  #stop(call: Call): void {
    this.#begun = this.#begun.filter((other) => other !== call)
    const view = this.#views.get(call)
    if (!view) return
    this.#views.delete(call)
    view.follower.hide()
    this.#stopped.push(view)
    this.#pairSoon()
  }

  #pairSoon(): void {
    if (!this.#timer._on) this.#timer._set(0, () => this.#pair())
  }

  #pair(): void {
    const begun = this.#begun.splice(0)
    const stopped = this.#stopped.splice(0)
    const address = globalThis.location?.href
    const earlier = begun.length === stopped.length && address === this.#address ? stopped : []
    this.#address = address
    const runs = stopped.map(({ run }) => run)
    // A ticket that the application has fetched by itself may be older than the signal.
    const [first] = runs.every(Boolean) ? [...runs].sort((a, b) => Number(a?.startedAt) - Number(b?.startedAt)) : []
    for (const [index, call] of begun.entries()) this.#begin(call, earlier[index], first?.after)
    // Those who had joined such a refetch, and have got no ticket from it, need their own.
    for (const view of this.#views.values()) {
      const { run } = view
      const isLeft = run && run.refetch !== view.call.refetch && runs.includes(run) && !earlier.includes(view)
      if (!isLeft) continue
      view.run = undefined
      view.follower.abandoned()
    }
  }

  #begin(call: Call, earlier: View | undefined, after: string | undefined): void {
    const view = earlier ?? new View(this.#refresher, call, (leader, reason) => void this.#refetch(leader, reason))
    const before = view.call
    view.call = call
    this.#views.set(call, view)
    // An effect may run again for the same response.
    const isSame = earlier && before.ticket === call.ticket && !(call.ticket === NO_TICKET && view.run)
    if (!isSame) {
      view.run = undefined
      this.#refresher.noteActivity()
      view.follower.ended({
        coverage: call.ticket === STREAMED ? 'streamed' : 'complete',
        tickets: call.ticket === STREAMED ? [] : [{ ticket: call.ticket, after: earlier && after }],
        data: call.data === undefined ? undefined : [before.data, call.data],
      })
    }
    view.follower.show()
  }

  /** Calls the leader's `refetch` once, for all views that it is likely to refresh. */
  async #refetch(leader: View, reason: Reason): Promise<void> {
    const { refetch } = leader.call
    const run: Run = { refetch, after: this.#refresher.signals.latest, startedAt: performance.now() }
    this.#address = globalThis.location?.href
    for (const view of this.#views.values()) {
      if (view.run || !view.sharesWith(leader)) continue
      view.run = run
      view.follower.began(reason)
    }
    const deadline = createTimer()
    deadline._set(UNSETTLED_MS, () => this.#fail(run, 'failed'))
    const { status, hasThrown } = await this.#call(refetch)
    const settledAt = performance.now()
    deadline._clear()
    if (status >= 400) this.#fail(run, coverageOf(status))
    else if (hasThrown) this.#fail(run, 'failed')
    else deadline._set(SETTLED_MS, () => this.#fail(run, 'failed', settledAt))
  }

  /** Calls an application's function, and returns the status of its response, or else 0. */
  async #call(refetch: () => unknown): Promise<{ readonly status: number; readonly hasThrown: boolean }> {
    let result: unknown
    let hasThrown = false
    try {
      result = await refetch()
    } catch (error) {
      console.warn('tidewire: a refetch has failed, and will be repeated', error)
      result = error
      hasThrown = true
    }
    // The errors of HTTP libraries have the response as a member.
    const answer: Answer = Object(Object(result).response ?? result)
    if (typeof answer.status !== 'number') return { status: 0, hasThrown }
    this.#refresher.observe(answer)
    return { status: answer.status, hasThrown }
  }

  /** Ends a run for the views that it has brought no ticket. */
  #fail(run: Run, coverage: Coverage, endedAt?: number): void {
    const waiting = [...this.#views.values(), ...this.#stopped].filter((view) => view.run === run)
    for (const view of waiting) {
      view.run = undefined
      if (view.call.refetch === run.refetch) inDevelopment(() => explain(view, 'its refetch has brought no new ticket'))
      view.follower.ended({ coverage, tickets: [], endedAt })
    }
  }
}
