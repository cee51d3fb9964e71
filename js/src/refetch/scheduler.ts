import { isHidden } from '../util/platform.js'
import { createTimer } from '../util/timer.js'
import type { Follower } from './follower.js'
import type { QueryClientLike } from './tanstack.js'

/** A refetch would undo an optimistic update, so it waits this long for pending mutations. */
const MUTATION_WAIT_MS = 5000
/** A slow or retrying query holds up the others for at most this long. */
const TURN_MS = 1000

/**
 * Refetches outdated queries when they are due, in the order of their signals. Queries whose
 * tickets are guessed take turns: each then has a request, and so a ticket, of its own.
 */
export class Scheduler {
  readonly #queryClient: QueryClientLike
  readonly #outdated = new Set<Follower>()
  readonly #timer = createTimer()
  #turn: { readonly follower: Follower; readonly endsAt: number } | undefined

  constructor(queryClient: QueryClientLike) {
    this.#queryClient = queryClient
  }

  add(follower: Follower): void {
    this.#outdated.delete(follower)
    this.#outdated.add(follower)
    this.wake()
  }

  delete(follower: Follower): void {
    this.#outdated.delete(follower)
    if (!this.#outdated.size) this.#timer._clear()
  }

  /** Looks again at what is due, once the current task has ended. */
  wake(): void {
    if (this.#outdated.size) this.#timer._set(0, () => this.#run())
  }

  #run(): void {
    if (isHidden()) return
    for (const follower of this.#outdated) {
      if (!follower.isOutdated) this.#outdated.delete(follower)
      else if (this.#startOf(follower) <= performance.now()) this.#refetch(follower)
    }
    const next = Math.min(...[...this.#outdated].map((follower) => this.#startOf(follower)))
    if (next < Infinity) this.#timer._set(Math.ceil(next - performance.now()), () => this.#run())
  }

  #startOf(follower: Follower): number {
    const start = follower.dueAt + (this.#queryClient.isMutating() ? MUTATION_WAIT_MS : 0)
    const turn = this.#turn
    return follower.guessed && turn?.follower.attempt ? Math.max(start, turn.endsAt) : start
  }

  #refetch(follower: Follower): void {
    if (follower.guessed) this.#turn = { follower, endsAt: performance.now() + TURN_MS }
    const predicate = (query: unknown) => query === follower.query
    follower.refetch(() => this.#queryClient.invalidateQueries({ predicate }, { cancelRefetch: false }))
  }
}
