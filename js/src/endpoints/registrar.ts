import { setImmediate } from 'node:timers/promises'
import { attempt, type Endpoint, objectOf, type Reply } from '../server/request.js'
import { type Context, warnOnce } from './context.js'
import { Recording } from './recording.js'

/** This ticket makes the page ask again after a while. */
const NO_TICKET = 'none'
const PAUSE_MS = 5000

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

  /**
   * Is `record` in a task of its own. Prisma merges the `findUnique` calls of one tick, and runs
   * them for the first caller. Requests share a tick when they have all waited for a module to
   * load, and so do the components of a page.
   */
  async recordApart<T>(run: (recording: Recording) => Promise<T>): Promise<T> {
    await setImmediate()
    return this.record(run)
  }

  /** Ends a recording, and returns the ticket for a response that gets one. It never rejects. */
  ticketOfResponse(recording: Recording, status: number): Promise<string | null> {
    // A batch with status 207 has a rejected part.
    if (status === 207) recording.discard()
    return this.ticketOf(recording).catch(() => NO_TICKET)
  }

  /**
   * Ends a recording, and returns its ticket, or null if no statement has run. It rejects only with
   * what a framework throws from `fetch` to say that a page cannot be rendered ahead of time.
   */
  async ticketOf(recording: Recording): Promise<string | null> {
    const statements = recording.close()
    if (statements === 'discarded') return NO_TICKET
    if (!statements.length) {
      const fix = 'pass its pool to live.trace, or call live.record; Prisma needs version 7 or engineType = "client"'
      warnOnce(this.#context, 'no statement', `a live request has run no statement, so it will not refetch: ${fix}`)
      return null
    }
    if (!this.#server.key) {
      const message = "liveEndpoints has no key, so pages poll: pass one of the server's backend_keys"
      warnOnce(this.#context, 'no key', message)
      return NO_TICKET
    }
    return performance.now() < this.#context.pausedUntil ? NO_TICKET : this.#register(statements, recording.beganAt)
  }

  async #register(statements: string[], beganAt: number): Promise<string> {
    const { timeoutMs } = this.#server
    // The server subtracts the age from its own clock, which it reads at most a timeout from now.
    const deadline = performance.now() + timeoutMs
    const body = `{"age_ms":${Math.ceil(deadline - beganAt)},"statements":[${statements.join(',')}]}`
    const outcome = await attempt(this.#server, { method: 'POST', path: 'tickets', body }, (reply) => this.#read(reply))
    // A busy process can see a late response before the timeout. Its ticket could miss a change.
    if (outcome.kind === 'done') return performance.now() <= deadline ? outcome.value : NO_TICKET
    const { code, message } = outcome.error
    this.#context.pausedUntil = performance.now() + PAUSE_MS
    warnOnce(this.#context, code, `cannot get tickets from ${this.#server.url}, so pages poll: ${message}`)
    return NO_TICKET
  }

  /** Returns the ticket of a reply, or undefined if the failure concerns all requests. */
  #read(reply: Reply): string | undefined {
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
