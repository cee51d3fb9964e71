import type { ChangedFrame, QueuedFrame, ServerFrame, TicketFrame } from '../protocol/frames.js'
import { isHidden } from '../util/platform.js'

/** The ticket of a response whose statements the backend could not register. */
export const NO_TICKET = 'none'
/** A ticket that is queued this soon after a reconnect may have been due since the loss. */
const RESUME_MS = 5000
/** The server says `queued` within this time of a change. */
const QUEUED_AFTER_MS = 1500

/** A response's ticket, with the latest signal from before its request began. */
export interface Ticket {
  readonly ticket: string
  readonly after?: string | undefined
  readonly heldMs?: number | undefined
}

/**
 * What the server says about a ticket:
 *
 * - `changed`: its rows have changed. That ends the wait.
 * - `unavailable`: the server cannot tell whether they do. That ends it too.
 * - `queued`: they may have changed since a time, and `changed` will come at the page's turn.
 * - `paused`: the request of its HTML page has acted after the response. `changed` may follow.
 */
export type Signal =
  | { readonly kind: 'changed'; readonly cause?: string | undefined; readonly isNews: boolean }
  | { readonly kind: 'unavailable' | 'paused' }
  | { readonly kind: 'queued'; readonly since: number }

/** What a {@link Link} receives. */
export type LinkFrame = ServerFrame | ChangedFrame | QueuedFrame

/** A connection to Tidewire that carries subscriptions to tickets. */
export interface Link {
  readonly isConnected: boolean
  /** The time that the backend needs for one request of each page, as the server has last said. */
  readonly spreadMs: number
  /** Connects, and stays connected until `release`. */
  hold(): void
  release(): void
  /**
   * Subscribes on the current connection, or repeats the subscription with a sid. Returns the sid,
   * and a function that unsubscribes.
   */
  subscribe(
    ticket: Omit<TicketFrame, 'type' | 'sid'>,
    sid?: string,
  ): { readonly sid: string; readonly cancel: () => void }
}

/** What a {@link Link} reports to. */
export interface Receiver {
  /** The most recent ticket that somebody waits for. */
  readonly newest: string | undefined
  onConnect(): void
  /** `heardAt` is the last time at which the connection is known to have worked. */
  onDisconnect(heardAt?: number): void
  onFrame(frame: LinkFrame): void
  /** Tells the receiver, once the current call has returned, that a ticket cannot be served. */
  giveUp(ticket: string): void
}

/** The one subscription of all who wait for a ticket. */
interface Wait {
  readonly ticket: Ticket
  readonly listeners: Set<(signal: Signal) => void>
  /** It exists while the link is connected. */
  subscription?: ReturnType<Link['subscribe']> | undefined
}

/** A page's subscriptions to tickets. They outlast a reconnect. */
export class Signals implements Receiver {
  /** The `at` of the most recent `changed`. */
  latest: string | undefined
  /** Since when signals may have been missed, while the link is not connected. */
  lostAt = -Infinity
  /** From when the server's silence on the present connection means that nothing is due. */
  resumedAt = 0
  /** Whether the server names the causes of its signals, as `tidewire dev` does. */
  namesCauses = false

  readonly #link: Link
  readonly #onChange: () => void
  readonly #waits = new Map<string, Wait>()

  /** `onChange` is called when the link connects or disconnects. */
  constructor(open: (receiver: Receiver) => Link, onChange: () => void) {
    this.#link = open(this)
    this.#onChange = onChange
  }

  get isConnected(): boolean {
    return this.#link.isConnected
  }

  get spreadMs(): number {
    return this.#link.spreadMs
  }

  get newest(): string | undefined {
    return [...this.#waits.keys()].filter((ticket) => ticket !== NO_TICKET).pop()
  }

  /** Calls the listener with each signal, once this has returned. The result cancels the wait. */
  wait(ticket: Ticket, listener: (signal: Signal) => void): () => void {
    const wait = this.#waits.get(ticket.ticket) ?? this.#begin(ticket)
    wait.listeners.add(listener)
    return () => {
      wait.listeners.delete(listener)
      if (wait.listeners.size || this.#waits.get(ticket.ticket) !== wait) return
      wait.subscription?.cancel()
      this.#remove(wait)
    }
  }

  /** Tells the server whether the page is hidden. It then keeps no time of the backend for it. */
  tellVisibility(): void {
    for (const { ticket, subscription } of this.#waits.values()) {
      if (subscription) this.#send(ticket, subscription.sid)
    }
  }

  onConnect(): void {
    this.resumedAt = performance.now() + RESUME_MS
    for (const wait of this.#waits.values()) this.#subscribe(wait)
    this.#onChange()
  }

  onDisconnect(heardAt = performance.now()): void {
    const wasSubscribed = [...this.#waits.values()].some(({ subscription }) => subscription)
    if (wasSubscribed) this.lostAt = heardAt
    for (const wait of this.#waits.values()) wait.subscription = undefined
    this.#onChange()
  }

  onFrame(frame: LinkFrame): void {
    if (frame.type === 'queued' || frame.type === 'paused') {
      const now = performance.now()
      const since = now < this.resumedAt ? this.lostAt : now - QUEUED_AFTER_MS
      for (const listener of this.#waitOf(frame.for)?.listeners ?? []) listener({ kind: frame.type, since })
      return
    }
    if (frame.type !== 'changed' && frame.type !== 'refused' && frame.type !== 'unsubscribed') return
    // The answers to an `unsubscribe` find no wait.
    const wait = this.#waitOf(frame.sid)
    if (frame.type !== 'changed') {
      this.#end(wait, { kind: 'unavailable' })
      return
    }
    this.latest = frame.at
    this.namesCauses = frame.cause !== undefined
    this.#end(wait, { kind: 'changed', cause: frame.cause, isNews: frame.news === true })
  }

  giveUp(ticket: string): void {
    queueMicrotask(() => this.#end(this.#waits.get(ticket), { kind: 'unavailable' }))
  }

  #waitOf(sid: string | undefined): Wait | undefined {
    return [...this.#waits.values()].find(({ subscription }) => subscription && subscription.sid === sid)
  }

  #begin(ticket: Ticket): Wait {
    const wait: Wait = { ticket, listeners: new Set() }
    this.#waits.set(ticket.ticket, wait)
    if (ticket.ticket === NO_TICKET) this.giveUp(NO_TICKET)
    this.#link.hold()
    if (this.isConnected) this.#subscribe(wait)
    return wait
  }

  #subscribe(wait: Wait): void {
    if (wait.ticket.ticket !== NO_TICKET) wait.subscription ??= this.#send(wait.ticket)
  }

  #send(ticket: Ticket, sid?: string): ReturnType<Link['subscribe']> {
    return this.#link.subscribe({ ...ticket, hidden: isHidden() || undefined }, sid)
  }

  #end(wait: Wait | undefined, signal: Signal): void {
    if (!wait) return
    this.#remove(wait)
    for (const listener of [...wait.listeners]) listener(signal)
  }

  #remove(wait: Wait): void {
    this.#waits.delete(wait.ticket.ticket)
    if (!this.#waits.size) this.#link.release()
  }
}
