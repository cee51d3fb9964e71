import { inDevelopment, reportMistake } from '../util/development.js'
import { type Coverage, hasChanged, type Outcome } from './answers.js'
import type { Budget } from './budget.js'
import { Pace, POLL_MS } from './pace.js'
import { NO_TICKET, type Signal, type Signals, type Ticket } from './signals.js'

/** The least time between the starts of two refetches, unless the application chooses another. */
export const INTERVAL_MS = 1000
/** Signals of one commit arrive within this time. */
export const GATHER_MS = 20
/** The greatest age of data with a working ticket, if the backend keeps up. */
const MAX_TRUST_MS = 300_000
/** The server has forgotten a signal after this time. */
const MAX_HELD_MS = 60_000
/** Each server of a CDN may have its own copy of a response, with another ticket. */
const MAX_SPENT = 8
/** One check may have coincided with a change whose signal was on its way. */
const MISSES_TO_DISTRUST = 2

const isNone = ({ ticket }: Ticket) => ticket === NO_TICKET

/**
 * How a shown query stays current:
 *
 * - `live`: it refetches when its rows change.
 * - `polled`: it has no working ticket, and refetches every 30 s, or less often if the backend
 *   could not serve that.
 * - `paused`: a refetch waits for unsent text, for the page's budget of requests, after status 401,
 *   or has waited 30 s for its turn.
 */
export type RefreshState = 'live' | 'polled' | 'paused'

/**
 * Why a query refetches:
 *
 * - `signal`: its rows have changed.
 * - `ticket`: its data has come without a ticket, as a stream or from the server's rendering.
 * - `retry`: its ticket was unusable, or the refetch after a signal has failed.
 * - `poll`: it has no working ticket.
 * - `check`: the trust in its tickets has run out.
 */
export type Reason = 'signal' | 'ticket' | 'retry' | 'poll' | 'check'

/** A refetch that is planned. */
export interface Due {
  readonly reason: Reason
  readonly at: number
  /** What the server has said about its signal. */
  readonly cause?: string | undefined
}

/** What a follower keeps fresh. It knows how to fetch, and nothing of when. */
export interface Subject {
  /** What messages call it. */
  readonly name: string
  /** Whether it may be refetched without a signal. */
  readonly isRepeatable: boolean
  /** Reports whether its refetch could overwrite unsent text now. Without this, it never can. */
  waitsForText?(): boolean
  /** Returns when a refetch that is due at a time can start. That may be never. */
  startAt(dueAt: number): number
  /** Starts one request. It calls `began` of each follower whose data that will bring. */
  refetch(reason: Reason): void
  onState(state: RefreshState): void
  /** Is told whether a busy backend has kept the data in doubt for 30 s. */
  onOverdue?(isOverdue: boolean): void
  /** Is told that the request behind a ticket has acted, and must not be repeated. */
  onActed?(ticket: string): void
}

/** Tells the developer once why a query is polled. */
export function explain({ name }: Subject, why: string): void {
  reportMistake(`${name} is polled, because ${why}`)
}

/** What the followers of one page share. */
export interface Page {
  readonly signals: Signals
  readonly budget: Budget
  /** This number changes with each sign that the user is signed in again. */
  readonly activity: number
  show(follower: Follower): void
  hide(follower: Follower): void
  /** Looks again at what is due, once the current task has ended. */
  wake(): void
}

/**
 * Decides when one query has to refetch. Times are those of `performance.now()`.
 *
 * A signal makes the query due at once. Without a working ticket it is polled. A ticket is only
 * trusted for a time, since it may miss something, such as a read through a pool that is not
 * traced. The query is then checked, while its tickets stay subscribed. Trust begins at 30 s,
 * doubles with each check that finds nothing new, and begins again after one that does.
 */
export class Follower {
  readonly subject: Subject

  readonly #page: Page
  readonly #pace: Pace
  readonly #intervalMs: number
  readonly #afterNoneMs: number
  /** It is undefined before the first fetch has ended, and after `forget`. */
  #coverage: Coverage | undefined
  #tickets: readonly Ticket[] = []
  /** The tickets that a signal has ended since the last fetch. */
  #signalledTickets: readonly Ticket[] = []
  /** The last tickets that were signalled. One that comes back is from a cache, as is its data. */
  #spent: readonly string[] = []
  /** The refetch that a signal, or an unusable ticket, has asked for. */
  #outdated: Due | undefined
  /** The refetch in progress. */
  #running: Due | undefined
  /** It exists while the query is shown. */
  #cancels: (() => void)[] | undefined
  #state: RefreshState | undefined

  #refetchedAt = -Infinity
  #endedAt = 0
  /** The page's activity when the last fetch ended. */
  #activity = 0
  /** For how long the page has delayed the refetch in progress after its signal. */
  #heldMs: number | undefined
  #trustMs: number
  /** Checks in a row that have found a change without a signal. */
  #misses = 0
  /** Retries in a row. */
  #failures = 0

  /**
   * A subject that cannot compare its data gives no reason for distrust, so it is `blind`.
   * `afterNoneMs` is the time until the first retry after the ticket `none`.
   */
  constructor(page: Page, subject: Subject, { intervalMs = INTERVAL_MS, isBlind = false, afterNoneMs = INTERVAL_MS }) {
    this.#page = page
    this.#pace = new Pace(page.signals)
    this.subject = subject
    this.#intervalMs = intervalMs
    this.#afterNoneMs = afterNoneMs
    this.#trustMs = isBlind ? MAX_TRUST_MS : POLL_MS
  }

  /** It is undefined unless the query is shown and followed. */
  get state(): RefreshState | undefined {
    return this.#cancels && this.#coverage ? (this.#state ?? this.#activeState()) : undefined
  }

  /** The next refetch, unless one is in progress or there is no reason for any. */
  get due(): Due | undefined {
    const due = this.#running ? undefined : (this.#outdated ?? this.#timed())
    return due && { ...due, at: this.subject.startAt(Math.max(due.at, this.#refetchedAt + this.#intervalMs)) }
  }

  /** When the data will have been in doubt for 30 s because the backend is busy, or Infinity. */
  get overdueAt(): number {
    return this.#pace.overdueAt(this.#activeState() === 'polled')
  }

  /** Subscribes to the tickets, and lets the query refetch. */
  show(): void {
    if (this.#cancels) return
    this.#subscribe()
    this.#page.show(this)
  }

  hide(): void {
    this.#unsubscribe()
    this.#state = undefined
    this.#page.hide(this)
  }

  /** Asks for a refetch, because the data has come without a ticket. */
  lacksTicket(): void {
    this.#outdated ??= { reason: 'ticket', at: performance.now() + GATHER_MS }
    this.#page.wake()
  }

  /**
   * Records the start of a refetch. Its reason may be that of another query in the same request.
   */
  began(reason: Reason): void {
    this.#running = this.#outdated ?? { reason, at: 0 }
    this.#refetchedAt = performance.now()
    const heldMs = Math.round(Math.min(this.#refetchedAt - this.#running.at, MAX_HELD_MS))
    this.#heldMs = this.#running.reason === 'signal' && heldMs > 0 ? heldMs : undefined
    // A query that is polled anyway has no reason to hurry after a failure.
    if (this.#running.reason === 'poll') this.#failures = Infinity
    if (this.#running.reason === 'check') this.#failures = 0
    const isDisconnected = this.#running.reason === 'poll' && this.#coverage === 'complete'
    if (isDisconnected) inDevelopment(() => explain(this.subject, 'the page cannot connect to Tidewire'))
  }

  /** Records that a fetch was cancelled. It leaves the data, and so whatever was due. */
  abandoned(): void {
    this.#running = undefined
    this.#page.wake()
  }

  /** Records the end of a fetch, whoever has started it. */
  ended(outcome: Outcome): void {
    const { coverage, endedAt = performance.now() } = outcome
    const tickets = outcome.tickets.map((one) => (this.#spent.includes(one.ticket) ? { ticket: NO_TICKET } : one))
    const wasOutdated = this.#outdated !== undefined
    if (this.#running) this.#judge(this.#running, outcome)
    this.#running = undefined
    this.#outdated = undefined
    this.#endedAt = endedAt
    this.#pace.redraw()
    this.#activity = this.#page.activity
    if (coverage !== 'failed') this.#pace.noteCurrent(endedAt)
    const fresh = tickets.map((ticket) => ({ ...ticket, heldMs: this.#heldMs }))
    this.#follow(coverage, [...this.#ticketsToKeep({ coverage, tickets }), ...fresh])
    this.#signalledTickets = []
    this.#heldMs = undefined
    if (coverage === 'failed' && wasOutdated) this.#retry(endedAt, INTERVAL_MS)
  }

  /** Records the end of a fetch that has added to the data, and has left the rest as it was. */
  extended({ coverage, tickets }: Outcome): void {
    if (this.#outdated) return
    this.#follow(coverage === 'complete' ? (this.#coverage ?? 'missing') : coverage, [...tickets, ...this.#tickets])
  }

  /** Stops following the query until its next fetch ends. */
  forget(): void {
    this.#running = undefined
    this.#outdated = undefined
    this.#pace.noteCurrent(performance.now())
    this.#follow(undefined, [])
  }

  /** Updates the state. `isHeld` says that a refetch is due, and has to wait. */
  report(isHeld: boolean): void {
    if (!this.#coverage) return
    this.#pace.noteSpread()
    const isOverdue = this.overdueAt <= performance.now()
    this.subject.onOverdue?.(isOverdue)
    const state = isHeld || (isOverdue && this.#pace.isQueued) ? 'paused' : this.#activeState()
    if (state === this.#state) return
    this.#state = state
    this.subject.onState(state)
  }

  #activeState(): RefreshState {
    if (this.#isSignedOut) return 'paused'
    const hasTickets = this.#coverage === 'complete' && this.#outdated?.reason !== 'retry'
    return hasTickets && this.#page.signals.isConnected && this.#misses < MISSES_TO_DISTRUST ? 'live' : 'polled'
  }

  get #isSignedOut(): boolean {
    return this.#coverage === 'unauthorized' && this.#activity === this.#page.activity
  }

  /** Returns the next poll or check. */
  #timed(): Due | undefined {
    if (!this.#coverage || this.#isSignedOut || !this.subject.isRepeatable) return undefined
    const { signals, budget } = this.#page
    const after = (ms: number) => this.#endedAt + this.#pace.timerMs(ms)
    if (this.#coverage !== 'complete') return { reason: 'poll', at: after(POLL_MS) }
    // A check is only a precaution, so it leaves the budget to signals for as long as it can.
    const at = Math.min(Math.max(after(this.#trustMs), budget.spareAt), after(MAX_TRUST_MS))
    if (signals.isConnected) return this.#pace.isQueued ? undefined : { reason: 'check', at }
    if (signals.lostAt < this.#endedAt) return { reason: 'poll', at: after(POLL_MS) }
    // A check that has waited for the page's turn is overdue on all such pages.
    return {
      reason: 'poll',
      at: Math.min(this.#pace.isQueued ? Infinity : at, signals.lostAt + this.#pace.firstPollMs),
    }
  }

  /** Adjusts the trust to what a refetch has found. */
  #judge({ reason, cause }: Due, outcome: Outcome): void {
    if (this.#page.signals.namesCauses) {
      let result = ''
      if (outcome.data) result = hasChanged(outcome) ? ' (changed)' : ' (unchanged)'
      if (!outcome.tickets.length) result = ' (no ticket)'
      console.info(`tidewire: refetched ${this.subject.name} for ${cause ?? `a ${reason}`}${result}`)
    }
    // A signal that has come during a check explains a change.
    if (reason !== 'check' || this.#outdated || outcome.coverage !== 'complete') return
    const isMiss = hasChanged(outcome)
    this.#misses = isMiss ? this.#misses + 1 : 0
    this.#trustMs = isMiss ? POLL_MS : Math.min(MAX_TRUST_MS, 2 * this.#trustMs)
    if (this.#misses !== MISSES_TO_DISTRUST) return
    inDevelopment(() =>
      explain(
        this.subject,
        "it has changed without a signal; see its route in Tidewire's console, and trace each pool",
      ),
    )
  }

  /**
   * Returns the earlier tickets that stand in for those which a fetch has failed to bring. A retry
   * may be minutes away, while such a ticket gets a turn as soon as there is one. One that was
   * signalled is due at once, so it replaces only a retry that could take over 30 s.
   */
  #ticketsToKeep({ coverage, tickets }: Outcome): Ticket[] {
    const hasNone = tickets.some(isNone)
    if (!hasNone && coverage !== 'failed') return []
    const signalled = hasNone && this.#pace.isStretched ? this.#signalledTickets : []
    return [...signalled, ...this.#tickets].filter((ticket) => !isNone(ticket))
  }

  #follow(coverage: Coverage | undefined, tickets: readonly Ticket[]): void {
    this.#coverage = coverage
    this.#tickets = tickets
    if (coverage === 'streamed') this.lacksTicket()
    if (this.#cancels) this.#subscribe()
    this.#page.wake()
  }

  #subscribe(): void {
    const earlier = this.#cancels ?? []
    this.#cancels = this.#tickets.map((ticket) =>
      this.#page.signals.wait(ticket, (signal) => this.#signalled(ticket, signal)),
    )
    // A ticket that stays keeps its subscription.
    for (const cancel of earlier) cancel()
  }

  #unsubscribe(): void {
    for (const cancel of this.#cancels ?? []) cancel()
    this.#cancels = undefined
  }

  #signalled(signalled: Ticket, signal: Signal): void {
    if (signal.kind === 'paused') {
      this.subject.onActed?.(signalled.ticket)
      return
    }
    this.#pace.noteSignal(signal)
    if (signal.kind === 'unavailable') {
      if (!this.#outdated) this.#retry(performance.now(), isNone(signalled) ? this.#afterNoneMs : INTERVAL_MS)
      inDevelopment(() => explain(this.subject, "Tidewire cannot serve its ticket; see the backend's log"))
    } else if (signal.kind === 'changed') {
      this.#failures = 0
      if (this.#outdated?.reason !== 'signal') {
        this.#outdated = { reason: 'signal', at: performance.now() + GATHER_MS, cause: signal.cause }
      }
      this.#spent = [signalled.ticket, ...this.#spent].slice(0, MAX_SPENT)
      this.#signalledTickets = this.#tickets
      this.#tickets = []
      if (this.#cancels) this.#subscribe()
    }
    this.#page.wake()
  }

  /** Plans a refetch after a time that doubles with each failure, until the query is polled. */
  #retry(since: number, firstMs: number): void {
    const delayMs = this.#pace.retryMs(firstMs * 2 ** this.#failures)
    this.#failures++
    this.#outdated = { reason: 'retry', at: since + delayMs }
  }
}
