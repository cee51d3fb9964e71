import { HOLD_MS, isEventStream, LIVE, markLive, markPlain, type ResponseHeaders, STREAM } from './headers.js'
import { intercept } from './intercept.js'
import type { Recording } from './recording.js'
import { getsTicket, type Registrar } from './registrar.js'

type HeaderValue = number | string | readonly string[]

/** The parts of Node's `IncomingMessage` that the wrapper uses. */
export interface IncomingRequest {
  readonly method?: string | undefined
  readonly url?: string | undefined
  readonly headers: Readonly<Record<string, unknown>>
}

/** The parts of Node's `ServerResponse` that the wrapper uses, beside the methods that write. */
export interface OutgoingResponse {
  statusCode: number
  statusMessage: string
  getHeaders(): Readonly<Record<string, HeaderValue | undefined>>
  setHeader(name: string, value: HeaderValue): unknown
  removeHeader(name: string): void
  destroy(error?: Error): unknown
}

/** Runs a handler of `node:http` by `respond`, and adds a ticket if the request asks for one. */
export function serveNode<T>(
  registrar: Registrar,
  request: IncomingRequest,
  response: OutgoingResponse,
  respond: () => T,
): T {
  if (request.method !== 'GET') return respond()
  if (request.headers[LIVE] === undefined) {
    return registrar.witness((witness) => {
      intercept(response, 'writeHead', (writeHead, args) => {
        applyHead(response, args)
        if (witness.hasSeen && getsTicket(response.statusCode)) markPlain(headersOf(response))
        return writeHead(response.statusCode)
      })
      return respond()
    })
  }
  return registrar.record((recording) => {
    new HeldResponse(request, response, registrar, recording).install()
    return respond()
  })
}

/**
 * Holds a response back until it has ended and its ticket has arrived:
 *
 *   open     → holding  the handler begins to write a response that gets a ticket
 *   open     → passing  it begins to write any other response
 *   holding  → passing  it has not called `end` in time, and the page lets a stream pass
 *   holding  → ended    it calls `end`
 *   ended    → passing  the ticket has arrived, and the held calls are made
 *
 * To the handler, the response looks as if it had been sent.
 */
class HeldResponse {
  readonly #request: IncomingRequest
  readonly #response: OutgoingResponse
  readonly #registrar: Registrar
  readonly #recording: Recording
  readonly #held: (() => unknown)[] = []
  #state: 'open' | 'holding' | 'ended' | 'passing' = 'open'
  #streamTimer: ReturnType<typeof setTimeout> | undefined

  constructor(request: IncomingRequest, response: OutgoingResponse, registrar: Registrar, recording: Recording) {
    this.#request = request
    this.#response = response
    this.#registrar = registrar
    this.#recording = recording
  }

  install(): void {
    const response = this.#response
    intercept(response, 'writeHead', (writeHead, args) => {
      if (this.#state === 'passing') return writeHead(...args)
      if (this.#state === 'open') applyHead(response, args)
      return this.#holds() ? response : writeHead(response.statusCode)
    })
    intercept(response, 'flushHeaders', (flushHeaders) => this.#holds() || flushHeaders())
    intercept(response, 'write', (write, args) => {
      if (!this.#holds()) return write(...args)
      // The handler may wait for the callback, and then reuse its buffer.
      const [chunk, encoding] = args.filter((arg) => typeof arg !== 'function')
      const copy = chunk instanceof Uint8Array ? new Uint8Array(chunk) : chunk
      this.#held.push(() => write(copy, encoding))
      const callback = args.at(-1)
      if (typeof callback === 'function') queueMicrotask(() => callback())
      return true
    })
    intercept(response, 'end', (end, args) => {
      if (!this.#holds()) return end(...args)
      this.#held.push(() => end(...args))
      if (this.#state === 'holding') this.#release().catch((error) => response.destroy(error))
      return response
    })
  }

  /** Reports whether output is held. The first output decides that. */
  #holds(): boolean {
    if (this.#state === 'open') {
      const waits = getsTicket(this.#response.statusCode) && !isEventStream(headersOf(this.#response))
      this.#state = waits ? 'holding' : 'passing'
      if (waits) this.#pretend('headersSent')
      else this.#recording.close()
      if (waits && this.#request.headers[LIVE] === STREAM) this.#streamTimer = setTimeout(() => this.#stream(), HOLD_MS)
    }
    return this.#state !== 'passing'
  }

  #stream(): void {
    this.#recording.close()
    try {
      this.#pass(STREAM)
    } catch (error) {
      this.#response.destroy(error as Error)
    }
  }

  async #release(): Promise<void> {
    clearTimeout(this.#streamTimer)
    const response = this.#response
    const { statusCode } = response
    const headers = response.getHeaders()
    this.#state = 'ended'
    this.#pretend('writableEnded')
    const ticket = await this.#registrar.ticketOfResponse(this.#recording, statusCode, routeOf(this.#request))

    // Node would have rejected a second response, which a handler may have begun meanwhile.
    response.statusCode = statusCode
    for (const [name, value] of Object.entries(headers)) response.setHeader(name, value ?? '')
    this.#pass(ticket)
  }

  /** Makes the held calls, and holds no further ones. */
  #pass(ticket: string | null): void {
    const response = this.#response
    markLive(headersOf(response), ticket)
    this.#state = 'passing'
    Reflect.deleteProperty(response, 'headersSent')
    Reflect.deleteProperty(response, 'writableEnded')
    for (const call of this.#held.splice(0)) call()
  }

  #pretend(property: 'headersSent' | 'writableEnded'): void {
    Object.defineProperty(this.#response, property, { value: true, configurable: true })
  }
}

/** Returns the template of Express's route, or else the request's path. */
function routeOf(request: IncomingRequest): string {
  const { baseUrl = '', route, originalUrl = request.url } = Object(request)
  const isTemplate = typeof route?.path === 'string' && !route.path.includes('*')
  return isTemplate ? `${baseUrl}${route.path}` : String(originalUrl ?? '').replace(/\?.*/s, '')
}

/** Sets what the arguments of `writeHead` say, whose headers would replace the wrapper's. */
function applyHead(response: OutgoingResponse, [status, ...rest]: unknown[]): void {
  response.statusCode = status as number
  if (typeof rest[0] === 'string') response.statusMessage = rest[0]
  const given = rest.find((arg) => arg && typeof arg === 'object') ?? {}
  // An array has names and values in turn, or pairs of them. A name may occur more than once.
  const list = (Array.isArray(given) && !Array.isArray(given[0]) ? given : pairsOf(given).flat()) as HeaderValue[]
  const values = new Map<string, HeaderValue>()
  for (let i = 0; i < list.length; i += 2) {
    const name = String(list[i])
    const value = list[i + 1] as HeaderValue
    const earlier = values.get(name.toLowerCase())
    const all = earlier === undefined ? value : [earlier, value].flat().map(String)
    values.set(name.toLowerCase(), all)
    response.setHeader(name, all)
  }
}

const pairsOf = (headers: object): unknown[] => (Array.isArray(headers) ? headers : Object.entries(headers))

function headersOf(response: OutgoingResponse): ResponseHeaders {
  return {
    get: (name) => response.getHeaders()[name]?.toString() ?? null,
    set: (name, value) => response.setHeader(name, value),
    delete: (name) => response.removeHeader(name),
    keys: () => Object.keys(response.getHeaders()),
  }
}
