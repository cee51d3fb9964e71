import { setImmediate } from 'node:timers/promises'
import { type Endpoint, objectOf, type Reply } from '../server/request.js'
import { type Context, renderOf, warnOnce } from './context.js'
import { Aftermath, lateWritesOf } from './late.js'
import { type Poster, postByFetch, postCheaply } from './post.js'
import { type Encoded, type Recorded, Recording, Witness } from './recording.js'

/** This ticket makes the page ask again after a while. */
const NO_TICKET = 'none'
/** This ticket keeps a page from making any request. */
const PAUSED = 'paused'
const PAUSE_MS = 5000
const MAX_ROUTE = 300
const MAX_ALLOWED_WRITES = 500

/** The name under which the console lists a request. */
export interface Route {
  readonly route: string
  /** Whether the name is free of the request's values, so that the server need not mask any. */
  readonly isTemplate?: boolean
}

/** What the server learns about a request, beside its statements. */
interface Origin extends Route {
  readonly isPage?: boolean
  /** The effect that a page has had. */
  readonly acted?: 'secret' | undefined
  /** In a report of late writes, this is the ticket that the page has. */
  readonly lateFor?: string
}

/** The verdict on a request. */
export interface Answer {
  readonly ticket: string
  /** With this ticket, a paused page learns that it is out of date. */
  readonly watch?: string | undefined
}

const NO_ANSWER: Answer = { ticket: NO_TICKET }

/** Records requests, and exchanges their statements for tickets, which are `none` without a key. */
export class Registrar {
  readonly #context: Context
  readonly #server: Endpoint & { readonly timeoutMs: number }

  constructor(context: Context, server: Endpoint & { readonly timeoutMs: number }) {
    this.#context = context
    this.#server = server
  }

  /** Calls `run` with a new recording, which gets the statements of all that `run` starts. */
  record<T>(run: (recording: Recording) => T): T {
    const { storage } = this.#context
    const recording = new Recording(storage.getStore())
    return storage.run(recording, () => run(recording))
  }

  /** Does the same for a request that has asked for no ticket. */
  witness<T>(run: (witness: Witness) => T): T {
    const { storage } = this.#context
    const witness = new Witness()
    // An internal request belongs to the live one that makes it.
    return storage.getStore()?.isLive ? run(witness) : storage.run(witness, () => run(witness))
  }

  /**
   * Is `record` in a task of its own. Prisma merges the `findUnique` calls of one tick, and runs
   * them for the first caller. Requests share a tick when they have all waited for a module to
   * load, and so do the components of a page.
   */
  async recordApart<T>(run: (recording: Recording) => Promise<T>): Promise<T> {
    await setImmediate()
    return this.record(run)
  }

  /**
   * Runs a function, and returns a ticket with its value. In a server component, the ticket is for
   * all that the render has read so far, since React's `cache` may have run a read for a layout.
   */
  track<T>(read: () => T | PromiseLike<T>): Promise<{ readonly value: T; readonly ticket: string | null }> {
    const render = renderOf(this.#context)
    return this.recordApart(async (recording) => {
      try {
        const value = await read()
        const own = recording.close()
        const all = own === 'discarded' ? own : render?.read()
        const recorded = all && all !== 'discarded' ? all : own
        // From this `fetch`, Next.js learns that it cannot render the page ahead of time.
        const answer = await this.#answerTo(recorded, { route: `track/${read.name}` }, postByFetch)
        return { value, ticket: answer?.ticket ?? null }
      } catch (error) {
        // The function may have read rows that it then found to be forbidden.
        render?.discard()
        throw error
      } finally {
        recording.close()
      }
    })
  }

  /**
   * Ends a recording, and returns the answer for what it has and for the late writes of its route.
   * That is null if no statement has run. It never rejects.
   */
  async answerToResponse(recording: Recording, origin: Origin, isRefresh: boolean): Promise<Answer | null> {
    const { lateWrites, allowedWrites } = this.#context
    const route = origin.route.slice(0, MAX_ROUTE)
    if (recording.hasSeen) for (const write of lateWritesOf(lateWrites, route)) recording.store(write)
    const { writes } = recording
    const aftermath = new Aftermath(lateWrites, route, writes)
    const answer = await this.#answerTo(recording.close(aftermath), origin, postCheaply).catch(() => NO_ANSWER)
    // A server of the previous release ignores the effect.
    if (origin.acted) return { ticket: PAUSED }
    if (!answer || !origin.isPage || answer.ticket === PAUSED) return answer
    if (answer.ticket !== NO_TICKET) {
      this.#allow(writes)
      aftermath.reportTo((late) => this.#report(late, { ...origin, lateFor: answer.ticket }))
      return answer
    }
    // Nobody has judged this page's writes, which polling would repeat.
    const areAllowed = [...writes].every((form) => allowedWrites.has(form))
    return isRefresh || areAllowed ? NO_ANSWER : { ticket: PAUSED }
  }

  #report(writes: readonly Encoded[], origin: Origin): void {
    const recording = new Recording(undefined)
    for (const write of writes) recording.store(write)
    // If the report is lost, the page's next refresh is paused.
    this.#answerTo(recording.close(), origin, postCheaply).catch(() => {})
  }

  #allow(forms: Iterable<string>): void {
    const { allowedWrites } = this.#context
    for (const form of forms) {
      allowedWrites.delete(form)
      allowedWrites.add(form)
    }
    for (const oldest of allowedWrites) {
      if (allowedWrites.size <= MAX_ALLOWED_WRITES) break
      allowedWrites.delete(oldest)
    }
  }

  /**
   * Returns an answer, or null if no statement has run. It rejects only with what a framework
   * throws from `fetch` to say that a page cannot be rendered ahead of time.
   */
  async #answerTo(recorded: Recorded | 'discarded', origin: Origin, post: Poster): Promise<Answer | null> {
    if (recorded === 'discarded') return NO_ANSWER
    if (!recorded.statements.length && !origin.acted) {
      const fix = 'pass its pool to live.trace, or call live.record; Prisma needs version 7 or engineType = "client"'
      const message = `a live request to ${origin.route.slice(0, MAX_ROUTE)} has run no statement, so it gets no ticket: ${fix}`
      warnOnce(this.#context, 'no statement', message)
      return null
    }
    const mayAsk = this.#server.key && performance.now() >= this.#context.pausedUntil
    return mayAsk ? this.#register(recorded, origin, post) : NO_ANSWER
  }

  async #register(
    { statements, databases, beganAt }: Recorded,
    { route, isTemplate, isPage, acted, lateFor }: Origin,
    post: Poster,
  ): Promise<Answer> {
    const { timeoutMs } = this.#server
    const now = performance.now()
    // The server subtracts the age from its own clock, which it reads at most a timeout from now.
    const deadline = now + timeoutMs
    const body = `{"age_ms":${Math.ceil(deadline - beganAt)},"statements":[${statements.join(',')}]}`
    const headers = {
      'tidewire-route': encodeURIComponent(route.slice(0, MAX_ROUTE)),
      'tidewire-took-ms': (now - beganAt).toFixed(1),
      ...(isTemplate && { 'tidewire-template': '1' }),
      ...(isPage && { 'tidewire-page': '1' }),
      ...(acted && { 'tidewire-acted': acted }),
      ...(lateFor && { 'tidewire-late': lateFor }),
      ...(databases.length > 0 && { 'tidewire-database': databases.map(encodeURIComponent).join() }),
    }
    const outcome = await post(this.#server, { path: 'tickets', headers, body }, answerIn)
    // A busy process can see a late response before the timeout. Its ticket could miss a change.
    if (outcome.kind === 'done') return performance.now() <= deadline ? outcome.value : NO_ANSWER
    const { code, message } = outcome.error
    this.#context.pausedUntil = performance.now() + PAUSE_MS
    const advice = code === 'ANSWER_TIMEOUT' ? '; if this process is busy, raise the option timeoutMs' : ''
    warnOnce(this.#context, code, `cannot get tickets from ${this.#server.url}, so pages poll: ${message}${advice}`)
    return NO_ANSWER
  }
}

function answerIn(reply: Omit<Reply, 'headers'>): Answer | undefined {
  const { ticket, watch } = (reply.ok && objectOf(reply)) || {}
  return isTicket(ticket) ? { ticket, watch: isTicket(watch) ? watch : undefined } : undefined
}

const isTicket = (value: unknown): value is string => typeof value === 'string' && /^[\w-]+$/.test(value)

/**
 * Whether a response with a status may have a ticket. That of a rejected request would show when a
 * forbidden row changes, and a batch with status 207 has a rejected part. For status 304, the
 * endpoint has read the rows to compare their ETag.
 */
export const getsTicket = (status: number): boolean =>
  (status >= 200 && status < 300 && status !== 207) || status === 304
