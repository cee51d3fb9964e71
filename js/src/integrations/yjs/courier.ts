import { storedKeys, unsavedCopies } from '../../client/document-copies.js'
import { kept } from '../../local/disk.js'
import type { Backoff } from '../../util/backoff.js'
import { deviceStorage } from '../../util/platform.js'
import { createTimer } from '../../util/timer.js'
import { ageOf, confirmationsOf, DAY_MS, lastConfirmation } from './confirmation.js'
import { type Copy, copyIn, databaseOf, listCopies } from './copies.js'
import { Delivery } from './delivery.js'
import type { DocumentSocket, Member } from './socket.js'

/** A device asks about this many saved copies in one interval, and then about the next ones. */
const CHECKS = 20
const CHECK_INTERVAL_MS = 600_000
/** It also asks about every copy whose confirmation is this old, long before that lapses. */
const RENEW_AFTER_MS = 7 * DAY_MS
/** A page that stays connected begins a round after this time. */
const ROUND_INTERVAL_MS = 3_600_000
/** The tab that makes an edit has this time to send it by itself. */
const OTHER_TAB_MS = 2000

export interface CourierOptions {
  readonly user: string
  /** That of the user's copies. As a key of `localStorage`, it says which were checked last. */
  readonly prefix: string
  readonly socket: DocumentSocket
  readonly backoff: Backoff
  readonly isOpen: (database: string) => boolean
}

function oldestFirst(copies: readonly Copy[]): Copy[] {
  const dated = copies.map((copy) => ({ copy, time: lastConfirmation(copy) }))
  return dated.sort((a, b) => a.time - b.time).map(({ copy }) => copy)
}

/** Makes a {@link Delivery} for each of a user's closed copies that needs one, one at a time. */
export class Courier {
  readonly #options: CourierOptions
  readonly #timer = createTimer()
  readonly #nextRound = createTimer()
  /** Keeps the socket open between two deliveries. */
  readonly #anchor: Member = { address: undefined, connected() {}, lost() {}, take() {} }
  /** `again` means that another round was asked for during the present one. */
  #state: 'idle' | 'running' | 'again' = 'idle'
  #delivery: Delivery | undefined
  /** The copies whose confirmations are still to be looked at, the next one last. */
  #renewals: Copy[] = []
  #stopped = false

  constructor(options: CourierOptions) {
    this.#options = options
    globalThis.addEventListener?.('storage', this.#marked)
  }

  readonly #marked = ({ key, newValue }: StorageEvent) => {
    if (key?.startsWith(confirmationsOf(this.#options.prefix))) return
    if (newValue && key?.startsWith(this.#options.prefix)) this.#timer._set(OTHER_TAB_MS, () => void this.run())
  }

  /** Whether a round is running, or one is due because edits wait. */
  get isBusy(): boolean {
    return this.#state !== 'idle' || this.#timer._on
  }

  /** Begins a round, after the present one if there is one. */
  async run(): Promise<void> {
    const wasIdle = this.#state === 'idle'
    this.#state = 'again'
    if (!wasIdle) return
    while (this.#state === 'again') {
      await this.#round()
      await this.#renew()
      this.#options.socket.leave(this.#anchor)
    }
    this.#state = 'idle'
  }

  stop(): void {
    this.#stopped = true
    globalThis.removeEventListener?.('storage', this.#marked)
    this.#timer._clear()
    this.#nextRound._clear()
    this.#delivery?.end('failed')
  }

  async #round(): Promise<void> {
    const { prefix, backoff, isOpen } = this.#options
    this.#state = 'running'
    this.#timer._clear()
    const unsaved = new Set(unsavedCopies(prefix))
    const all = await listCopies(prefix)
    const saved = all.filter((copy) => !unsaved.has(databaseOf(copy)) && !isOpen(databaseOf(copy)))
    const [checkedAt = 0, position = 0] = this.#lastCheck()
    const isDue = Math.abs(Date.now() - checkedAt) >= CHECK_INTERVAL_MS
    const from = position < saved.length ? position : 0
    const checks = isDue ? saved.slice(from, from + CHECKS) : []
    if (isDue && !this.#stopped) this.#renewals = oldestFirst(saved).filter((copy) => !checks.includes(copy))

    const undelivered = await this.#deliver([...unsaved].map((database) => copyIn(prefix, database)))
    const unchecked = await this.#deliver(checks)
    if (this.#stopped) return
    if (unchecked < checks.length) kept(prefix, `${Date.now()} ${from + CHECKS}`)
    if (undelivered > 0) this.#timer._set(backoff._next(), () => void this.run())
    else backoff._failures = 0
    if (globalThis.indexedDB) this.#nextRound._set(ROUND_INTERVAL_MS, () => void this.run())
  }

  /**
   * Renewals give way to another round, which may have edits to send. The oldest come last, because
   * denied copies stay old and would otherwise use up every short visit.
   */
  async #renew(): Promise<void> {
    while (this.#state === 'running' && !this.#stopped) {
      const copy = this.#renewals.pop()
      if (!copy) return
      if (ageOf(lastConfirmation(copy)) < RENEW_AFTER_MS) continue
      const failures = await this.#deliver([copy])
      if (failures > 0 && !this.#options.socket.isOpen) return
    }
  }

  #lastCheck(): number[] {
    const { prefix } = this.#options
    return storedKeys(prefix).includes(prefix) ? String(deviceStorage().getItem(prefix)).split(' ').map(Number) : []
  }

  /** Returns how many have failed. */
  async #deliver(copies: readonly Copy[]): Promise<number> {
    const { user, socket, isOpen } = this.#options
    let failures = 0
    for (const copy of copies) {
      if (this.#stopped || isOpen(databaseOf(copy))) continue
      socket.join(this.#anchor)
      this.#delivery = new Delivery(copy, user, socket)
      if ((await this.#delivery.outcome) === 'failed') failures++
    }
    this.#delivery = undefined
    return failures
  }
}
