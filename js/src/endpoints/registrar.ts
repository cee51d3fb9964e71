import { setImmediate } from 'node:timers/promises'
import { type Endpoint, objectOf, type Reply } from '../server/request.js'
import { type Context, renderOf, warnOnce } from './context.js'
import { type Poster, postByFetch, postCheaply } from './post.js'
import { type Recorded, Recording, Witness } from './recording.js'

/** This ticket makes the page ask again after a while. */
export const NO_TICKET = 'none'
const PAUSE_MS = 5000
const MAX_ROUTE = 300

/** What the server learns about a request, beside its statements. */
export interface Origin {
  readonly route: string
  readonly isPage?: boolean
}

/** Records requests, and exchanges their statements for tickets. */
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
        const ticket = await this.#ticketOf(recorded, { route: `track/${read.name}` }, postByFetch)
        return { value, ticket }
      } catch (error) {
        // The function may have read rows that it then found to be forbidden.
        render?.discard()
        throw error
      } finally {
        recording.close()
      }
    })
  }

  /** Ends a recording, and returns the ticket for a response that gets one. It never rejects. */
  ticketOfResponse(recording: Recording, status: number, origin: Origin): Promise<string | null> {
    // A batch with status 207 has a rejected part.
    if (status === 207) recording.discard()
    return this.#ticketOf(recording.close(), origin, postCheaply).catch(() => NO_TICKET)
  }

  /**
   * Returns a ticket, or null if no statement has run. It rejects only with what a framework throws
   * from `fetch` to say that a page cannot be rendered ahead of time.
   */
  async #ticketOf(recorded: Recorded | 'discarded', origin: Origin, post: Poster): Promise<string | null> {
    if (recorded === 'discarded') return NO_TICKET
    if (!recorded.statements.length) {
      const fix = 'pass its pool to live.trace, or call live.record; Prisma needs version 7 or engineType = "client"'
      const message = `a live request to ${origin.route.slice(0, MAX_ROUTE)} has run no statement, so it gets no ticket: ${fix}`
      warnOnce(this.#context, 'no statement', message)
      return null
    }
    if (!this.#server.key) {
      const message = "liveEndpoints has no key, so pages poll: pass one of the server's backend_keys"
      warnOnce(this.#context, 'no key', message)
      return NO_TICKET
    }
    return performance.now() < this.#context.pausedUntil ? NO_TICKET : this.#register(recorded, origin, post)
  }

  async #register(
    { statements, databases, beganAt }: Recorded,
    { route, isPage }: Origin,
    post: Poster,
  ): Promise<string> {
    const { timeoutMs } = this.#server
    const now = performance.now()
    // The server subtracts the age from its own clock, which it reads at most a timeout from now.
    const deadline = now + timeoutMs
    const body = `{"age_ms":${Math.ceil(deadline - beganAt)},"statements":[${statements.join(',')}]}`
    const headers = {
      'tidewire-route': encodeURIComponent(route.slice(0, MAX_ROUTE)),
      'tidewire-took-ms': (now - beganAt).toFixed(1),
      ...(isPage && { 'tidewire-page': '1' }),
      ...(databases.length > 0 && { 'tidewire-database': databases.map(encodeURIComponent).join() }),
    }
    const outcome = await post(this.#server, { path: 'tickets', headers, body }, (reply) => this.#read(reply))
    // A busy process can see a late response before the timeout. Its ticket could miss a change.
    if (outcome.kind === 'done') return performance.now() <= deadline ? outcome.value : NO_TICKET
    const { code, message } = outcome.error
    this.#context.pausedUntil = performance.now() + PAUSE_MS
    const advice = code === 'ANSWER_TIMEOUT' ? '; if this process is busy, raise the option timeoutMs' : ''
    warnOnce(this.#context, code, `cannot get tickets from ${this.#server.url}, so pages poll: ${message}${advice}`)
    return NO_TICKET
  }

  /** Returns the ticket of a reply, or undefined if the failure concerns all requests. */
  #read(reply: Omit<Reply, 'headers'>): string | undefined {
    if (reply.status === 400 || reply.status === 413) {
      const message = `the server has rejected a request's statements with status ${reply.status}, so its page polls`
      warnOnce(this.#context, 'rejected', message)
      return NO_TICKET
    }
    const ticket = reply.ok ? objectOf(reply)?.ticket : undefined
    return typeof ticket === 'string' && /^[\w-]+$/.test(ticket) ? ticket : undefined
  }
}

/**
 * Whether a response with a status may have a ticket. That of a rejected request would show when a
 * forbidden row changes. For status 304, the endpoint has read the rows to compare their ETag.
 */
export const getsTicket = (status: number): boolean => (status >= 200 && status < 300) || status === 304
