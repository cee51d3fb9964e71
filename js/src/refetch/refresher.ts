import type { Client, LinkedClient } from '../client/client.js'
import { watchEdits } from '../merge/edits.js'
import { pageWide } from '../util/page.js'
import { isHidden, onWake } from '../util/platform.js'
import { createTimer } from '../util/timer.js'
import type { Answer } from './answers.js'
import { Budget } from './budget.js'
import { linkThrough } from './client-link.js'
import type { Follower, Page } from './follower.js'
import { type Link, type Receiver, Signals } from './signals.js'
import { socketUrl, TicketSocket } from './ticket-socket.js'

/** No event says that an application has cleared a field, so its value is read this often. */
const DRAFT_MS = 250

/** Where signals come from: Tidewire's URL, or a client whose connection is to be shared. */
export type SignalSource = string | URL | Client

/** The options that all ways of refreshing share. */
export interface RefreshOptions {
  /** The budget for all refetches of the page. A third of it may go in one burst. Default 30. */
  readonly requestsPerMinute?: number | undefined
}

/** Returns the one refresher of a URL or a client. */
export function refresherOf(source: SignalSource, { requestsPerMinute }: RefreshOptions = {}): Refresher {
  const refresher = typeof source === 'string' || source instanceof URL ? refresherAt(source) : ofClient(source)
  if (requestsPerMinute !== undefined) refresher.budget.setRate(requestsPerMinute)
  return refresher
}

const byUrl = /* @__PURE__ */ pageWide('refreshers', () => new Map<string, Refresher>())
const byClient = new WeakMap<Client, Refresher>()

/** Returns the one refresher of a URL. With only this, a bundle lacks the link to a client. */
export function refresherAt(address: string | URL): Refresher {
  const url = socketUrl(address)
  const refresher = byUrl.get(url) ?? new Refresher((receiver) => new TicketSocket(url, receiver))
  byUrl.set(url, refresher)
  return refresher
}

function ofClient(client: Client): Refresher {
  if (!client) throw new TypeError(`tidewire: pass Tidewire's URL or a client, not ${client}`)
  const refresher = byClient.get(client) ?? new Refresher((receiver) => linkThrough(client as LinkedClient, receiver))
  byClient.set(client, refresher)
  return refresher
}

/**
 * Starts the refetches of a page's shown queries, in the order in which they have become due. They
 * wait while the page is hidden, while its user has unsent text, and for the page's budget.
 */
export class Refresher implements Page {
  readonly signals: Signals
  readonly budget = new Budget()
  activity = 0

  readonly #shown = new Set<Follower>()
  readonly #soon = createTimer()
  readonly #later = createTimer()
  /** It ends the listeners that exist while a query is shown. */
  #stopListening: (() => void) | undefined

  constructor(open: (receiver: Receiver) => Link) {
    watchEdits()
    this.signals = new Signals(open, () => this.wake())
  }

  show(follower: Follower): void {
    this.#shown.add(follower)
    this.#stopListening ??= this.#listen()
    this.wake()
  }

  hide(follower: Follower): void {
    this.#shown.delete(follower)
    if (this.#shown.size) return
    this.#soon._clear()
    this.#later._clear()
    this.#stopListening?.()
    this.#stopListening = undefined
  }

  wake(): void {
    if (this.#shown.size && !this.#soon._on) this.#soon._set(0, () => this.#run())
  }

  /** Learns from the response to any request of the page. */
  observe({ status, headers }: Answer): void {
    if (status === 429) this.budget.close(headers?.get?.('Retry-After'))
    if (status >= 200 && status < 300) this.noteActivity()
  }

  /** Lets the queries go on that have stopped at status 401. */
  noteActivity(): void {
    this.activity++
    this.wake()
  }

  #listen(): () => void {
    const resume = () => this.noteActivity()
    const stopWaking = onWake(resume)
    const tellVisibility = () => this.signals.tellVisibility()
    globalThis.addEventListener?.('focus', resume)
    globalThis.document?.addEventListener('visibilitychange', tellVisibility)
    return () => {
      stopWaking()
      globalThis.removeEventListener?.('focus', resume)
      globalThis.document?.removeEventListener('visibilitychange', tellVisibility)
    }
  }

  #run(): void {
    const now = performance.now()
    const dueAt = (follower: Follower) => follower.due?.at ?? Infinity
    const held = new Set<Follower>()
    let nextAt = Infinity
    // A refetch changes what else is due, so each follower is asked again at its turn.
    const queue = [...this.#shown].filter((follower) => dueAt(follower) <= now)
    for (const follower of queue.sort((a, b) => dueAt(a) - dueAt(b))) {
      const { due } = follower
      if (!due || due.at > now || !this.#shown.has(follower)) continue
      const heldUntil = this.#heldUntil(follower, now)
      if (heldUntil > now) {
        held.add(follower)
        nextAt = heldUntil
        continue
      }
      this.budget.spend()
      follower.subject.refetch(due.reason)
    }
    for (const follower of this.#shown) {
      if (!held.has(follower)) nextAt = Math.min(nextAt, dueAt(follower))
      // A follower becomes overdue by time, and may cease to be once a reconnect is complete.
      for (const at of [follower.overdueAt, this.signals.resumedAt]) if (at > now) nextAt = Math.min(nextAt, at)
      follower.report(held.has(follower))
    }
    if (nextAt < Infinity && this.#shown.size) this.#later._set(Math.ceil(nextAt - now), () => this.#run())
    else this.#later._clear()
  }

  /** Returns when to try again, or a time that has passed if a refetch may start. */
  #heldUntil({ subject }: Follower, now: number): number {
    if (isHidden()) return Infinity
    if (this.budget.readyAt > now) return this.budget.readyAt
    return subject.waitsForText?.() ? now + DRAFT_MS : now
  }
}
