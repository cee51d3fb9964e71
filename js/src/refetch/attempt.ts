import { type Coverage, coverageOf } from './answers.js'
import type { Reason } from './follower.js'
import type { Ticket } from './signals.js'

/** The backend sends this in place of a ticket if it has let a response stream. */
export const STREAMED = 'stream'
/** A stream that takes longer is no read of rows, so it is never repeated. */
export const MAX_STREAM_MS = 5000
/** The body of a buffered response is read within this time. */
const READ_MS = 1000

/** The end of one request. All queries that may have sent it get the same object. */
export interface Exchange {
  /** It is 0 after a network error. */
  readonly status: number
  readonly ticket: string | null
  readonly after: string | undefined
  readonly isEventStream: boolean
  readonly answeredAt: number
}

/** A refetch that the refresher has started, for one query or for a batch. */
export interface Refetch {
  readonly reason: Reason
  /** Its requests so far. The budget has paid for the first one. */
  requests: number
}

/** One fetch of a query, with all its requests and retries. */
export class Attempt {
  /** It is undefined if the application has started the fetch. */
  readonly refetch: Refetch | undefined
  readonly dataBefore: unknown
  readonly tickets: Ticket[] = []
  /** The requests of the current try that have ended. */
  exchanges: Exchange[] = []
  /** How many requests may be its own. */
  requests = 0
  /** Whether a request could also have been another query's. */
  isGuessed = false
  /** Whether a request has had another method than GET. */
  hasPosted = false
  /** Whether it waits for the server's rendering, and so sends no request. */
  isHydrating = false
  /** Whether its failure has been kept from the application. */
  isSilenced = false

  constructor(refetch: Refetch | undefined, dataBefore: unknown) {
    this.refetch = refetch
    this.dataBefore = dataBefore
  }

  get last(): Exchange | undefined {
    return this.exchanges.at(-1)
  }

  /** Whether the fetch, which has just ended, has read a stream that must not be repeated. */
  get isLongStream(): boolean {
    const ageOf = ({ answeredAt }: Exchange) => performance.now() - answeredAt
    const { last } = this
    // A fetch that ends right after a response with a ticket has waited for that one.
    if (last && isTicket(last.ticket) && ageOf(last) < READ_MS) return false
    const streams = this.exchanges.filter(({ status, ticket }) => status === 200 && !isTicket(ticket))
    return streams.some((stream) => stream.isEventStream || ageOf(stream) > MAX_STREAM_MS)
  }

  get coverage(): Coverage {
    const { last, exchanges } = this
    if (!last) return 'failed'
    if (!last.ticket) return coverageOf(last.status)
    if (exchanges.some(({ ticket }) => ticket === STREAMED)) return 'streamed'
    return exchanges.every(({ ticket }) => ticket) ? 'complete' : 'missing'
  }

  add(exchange: Exchange): void {
    const { ticket, after } = exchange
    this.exchanges.push(exchange)
    if (isTicket(ticket)) this.tickets.push({ ticket, after })
  }
}

const isTicket = (ticket: string | null): ticket is string => Boolean(ticket) && ticket !== STREAMED
