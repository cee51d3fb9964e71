import type { Conflict } from '../merge/conflicts.js'
import { announceMerge, type Merge, type Plan } from '../merge/merge.js'
import { type Offer, offerFor } from '../notice/notice.js'
import { createTimer } from '../util/timer.js'
import type { Hand } from './hand.js'
import type { Listeners } from './listeners.js'
import { writesEndAt } from './writes.js'

/** No event says that a dialog has closed, so a waiting merge looks this often. */
const RETRY_MS = 100
/** A change that has waited for this long is offered meanwhile. */
const PATIENCE_MS = 10_000

/** What a screen needs from its page. */
export interface Owner {
  readonly hand: Hand
  readonly listeners: Listeners
  /** Reports whether the browser still has the address of the last response. */
  isShown(): boolean
  /** Asks for another response. */
  fetchAgain(): void
  /** Is called when the screen's `offer` or `isWaiting` may have changed. */
  report(): void
  /** Is called if a merge has thrown, after which the copy no longer says what the page shows. */
  fail(): void
}

/** A response that the page does not show completely. */
interface Pending {
  readonly requestedAt: number
  readonly round: Round
}

/**
 * A new text in a held field may be a clock's, so another response must show that it stays:
 *
 * - `first`: the response before this one has left no such doubt.
 * - `confirmation`: this response was fetched only for that doubt, and ends it.
 * - `further`: a signal has come before the confirmation, so this response may have news too.
 */
type Round = 'first' | 'confirmation' | 'further'

/** A merge that waits for the user's hand, or for a response from after the page's last write. */
interface Wait {
  readonly since: number
  readonly hasNews: boolean
}

/** Decides when a response is merged, and what is offered in place of a merge. */
export class Screen {
  /** The fields of the user's forms that have new values on the server. */
  conflicts: readonly Conflict[] = []

  readonly #merge: Merge
  readonly #owner: Owner
  readonly #timer = createTimer()
  #pending: Pending | undefined
  #wait: Wait | undefined
  #isBehind = false
  #wantsConfirmation = false
  /** The server's title that the page shows. A script may have added to it. */
  #title = document.title

  constructor(merge: Merge, owner: Owner) {
    this.#merge = merge
    this.#owner = owner
  }

  get isWaiting(): boolean {
    return this.#wait !== undefined || this.#wantsConfirmation
  }

  /** The time before which no refresh should begin. */
  get readyAt(): number {
    return Math.max(writesEndAt(), this.#merge.readyAt, this.#wantsConfirmation ? this.#merge.confirmsAt : 0)
  }

  get offer(): Offer | undefined {
    const isOverdue = this.#wait?.hasNews && performance.now() >= this.#wait.since + PATIENCE_MS
    return this.#isBehind || isOverdue ? offerFor(this.conflicts) : undefined
  }

  /** Takes a response. `isUnprompted` says that only `fetchAgain` has asked for it. */
  receive(body: Element, requestedAt: number, isUnprompted: boolean): void {
    this.#merge.receive(body, requestedAt)
    const later = isUnprompted ? 'confirmation' : 'further'
    this.#pending = { requestedAt, round: this.#wantsConfirmation ? later : 'first' }
    this.#wantsConfirmation = false
    this.update()
  }

  /** Drops the response that waits. */
  stop(): void {
    this.#timer._clear()
    this.#pending = undefined
    this.#wait = undefined
    this.#wantsConfirmation = false
  }

  /** Merges the last response, as far as that is safe now. */
  update(): void {
    if (!this.#pending || !this.#owner.isShown()) return
    const restMs = this.#merge.readyAt - performance.now()
    if (restMs > 0) {
      this.#timer._set(restMs, () => this.update())
      return
    }
    this.#timer._clear()
    try {
      this.#follow(this.#merge.plan(), this.#pending)
    } catch (error) {
      this.#owner.fail()
      throw error
    }
    this.#owner.report()
  }

  #follow(plan: Plan, { requestedAt, round }: Pending): void {
    const wait = { since: this.#wait?.since ?? performance.now(), hasNews: plan.isVisible || plan.isBehind }
    // The response may lack that write, and would undo what the page's script has shown of it.
    if (writesEndAt() > requestedAt) {
      this.#owner.fetchAgain()
      this.#pending = undefined
      this.#keepWaiting(wait)
      return
    }
    this.#wantsConfirmation = plan.isUnsure && round !== 'confirmation'
    if (this.#wantsConfirmation) this.#owner.fetchAgain()
    // One notice is better than two, so it waits for one response that can name all fields.
    if (!plan.isUnsure || round !== 'first') {
      this.#isBehind = plan.isBehind
      this.conflicts = plan.conflicts
    }
    if (plan.isVisible && this.#isHandBusy(wait)) this.#keepWaiting(wait)
    else this.#apply(plan)
  }

  #keepWaiting(wait: Wait): void {
    this.#wait = wait
    this.#timer._set(RETRY_MS, () => {
      this.#keepWaiting(wait)
      if (!this.#isHandBusy(wait)) this.update()
      this.#owner.report()
    })
  }

  #isHandBusy({ since }: Wait): boolean {
    return this.#owner.hand.isBusy(performance.now() - since)
  }

  #apply(plan: Plan): void {
    const { hand, listeners } = this.#owner
    this.#wait = undefined
    if (plan.isComplete) this.#pending = undefined
    const { title } = this.#merge.latest.ownerDocument
    if (title !== this.#title) document.title = title
    this.#title = title
    function merge(): void {
      const applied = plan.apply()
      listeners.noteMerge(applied)
      for (const element of applied.added) Object(globalThis).htmx?.process(element)
      if (plan.isVisible) announceMerge(applied.added)
    }
    if (plan.isVisible) hand.shield(merge)
    else merge()
  }
}
