import { Buffer } from 'node:buffer'
import { LIVE, REFERER, type ResponseHeaders } from './headers.js'
import { intercept } from './intercept.js'
import type { HeaderValue, IncomingRequest, OutgoingResponse } from './messages.js'
import { REFRESH, SCRIPT } from './pages.js'
import type { Recording, Witness } from './recording.js'
import type { Route } from './registrar.js'
import type { Purpose } from './session-guard.js'
import { guardSession } from './sessions.js'
import { type Adapter, Treatment } from './treatment.js'

/**
 * Runs a handler of `node:http` by `respond`, and adds a ticket if the request asks for one or gets
 * a page.
 */
export function serveNode<T>(
  adapter: Adapter,
  request: IncomingRequest,
  response: OutgoingResponse,
  respond: () => T,
): T {
  if (request.method !== 'GET') return respond()
  const path = pathOf(request)
  const mount: string = Object(request).baseUrl ?? ''
  // The result of a handler means nothing to `node:http`, and a framework only waits for it.
  if (adapter.pages?.isScript(path.slice(mount.length))) return sendScript(response) as T
  if (adapter.skips(path)) return respond()
  const live = request.headers[LIVE] as string | undefined
  if (live === REFRESH) restoreReferer(request)
  const isRecorded = live !== undefined || adapter.pages !== undefined
  const session = isRecorded ? guardSession(adapter.context, request, response, purposeOf(live)) : undefined
  const visit = { live, mode: request.headers['sec-fetch-mode'], path, mount, session }

  function serve(recorder: Recording | Witness): T {
    new HeldResponse(request, response, new Treatment(adapter, visit, recorder)).install()
    return respond()
  }
  return isRecorded ? adapter.registrar.record(serve) : adapter.registrar.witness(serve)
}

function purposeOf(live: string | undefined): Purpose {
  if (live === undefined) return 'load'
  return live === REFRESH ? 'refresh' : 'json'
}

function sendScript(response: OutgoingResponse): void {
  for (const [name, value] of Object.entries(SCRIPT.headers)) response.setHeader(name, value)
  response.end(SCRIPT.body)
}

function restoreReferer({ headers }: IncomingRequest): void {
  const referer = headers[REFERER]
  if (referer === 'none') Reflect.deleteProperty(headers, 'referer')
  else if (referer) Reflect.set(headers, 'referer', referer)
}

/**
 * Holds a response back until it has ended and its ticket has arrived:
 *
 *   open     → holding  the handler begins to write a response that may get a ticket
 *   open     → passing  it begins to write any other response
 *   holding  → passing  it has not called `end` in time, so the response is a stream
 *   holding  → ended    it calls `end`
 *   ended    → passing  the ticket has arrived, and the body is sent
 *
 * To the handler, the response looks as if it had been sent.
 */
class HeldResponse {
  readonly #request: IncomingRequest
  readonly #response: OutgoingResponse
  readonly #treatment: Treatment
  readonly #chunks: Uint8Array[] = []
  /** The method that `install` replaces. */
  readonly #write: (chunk: Uint8Array) => unknown
  #state: 'open' | 'holding' | 'ended' | 'passing' = 'open'
  #streamTimer: ReturnType<typeof setTimeout> | undefined

  constructor(request: IncomingRequest, response: OutgoingResponse, treatment: Treatment) {
    this.#request = request
    this.#response = response
    this.#treatment = treatment
    this.#write = Object(response).write?.bind(response)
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
      const callback = this.#keep(args)
      if (callback) queueMicrotask(() => callback())
      return true
    })
    intercept(response, 'end', (end, args) => {
      if (!this.#holds()) return end(...args)
      if (this.#state === 'ended') return response
      const callback = this.#keep(args)
      this.#release((body) => end(body, callback)).catch((error) => response.destroy(error))
      return response
    })
  }

  /** Copies the chunk among the arguments of `write` or `end`, and returns their callback. */
  #keep(args: unknown[]): (() => void) | undefined {
    const [chunk, encoding] = args.filter((arg) => typeof arg !== 'function')
    if (chunk) this.#chunks.push(Buffer.from(chunk as string, (encoding ?? undefined) as BufferEncoding))
    return args.find((arg) => typeof arg === 'function') as (() => void) | undefined
  }

  /** Reports whether output is held. The first output decides that. */
  #holds(): boolean {
    if (this.#state !== 'open') return this.#state !== 'passing'
    const holdMs = this.#treatment.holdMs(this.#response.statusCode, headersOf(this.#response))
    if (!holdMs) {
      this.#pass()
      return false
    }
    this.#state = 'holding'
    this.#pretend('headersSent')
    if (holdMs < Infinity) this.#streamTimer = setTimeout(() => this.#stream(), holdMs)
    return true
  }

  #pass(): void {
    const response = this.#response
    response.statusCode = this.#treatment.pass(response.statusCode, headersOf(response))
    this.#state = 'passing'
  }

  #stream(): void {
    Reflect.deleteProperty(this.#response, 'headersSent')
    try {
      this.#pass()
      this.#write(Buffer.concat(this.#chunks.splice(0)))
    } catch (error) {
      this.#response.destroy(error as Error)
    }
  }

  async #release(end: (body: Uint8Array) => unknown): Promise<void> {
    clearTimeout(this.#streamTimer)
    const response = this.#response
    const { statusCode } = response
    const headers = new Map(Object.entries(response.getHeaders()))
    const body = Buffer.concat(this.#chunks.splice(0))
    this.#state = 'ended'
    this.#pretend('writableEnded')
    const kept: ResponseHeaders = {
      get: (name) => headers.get(name)?.toString() ?? null,
      set: (name, value) => headers.set(name, value),
      delete: (name) => headers.delete(name),
      keys: () => headers.keys(),
    }
    const page = await this.#treatment.complete(statusCode, kept, body, routeOf(this.#request))

    // Next.js ignores `setHeader` for as long as the headers seem to have been sent.
    Reflect.deleteProperty(response, 'headersSent')
    Reflect.deleteProperty(response, 'writableEnded')
    // Node would have rejected a second response, which a handler may have begun meanwhile.
    response.statusCode = statusCode
    for (const name of Object.keys(response.getHeaders())) if (!headers.has(name)) response.removeHeader(name)
    for (const [name, value] of headers) response.setHeader(name, value ?? '')
    this.#state = 'passing'
    end(page ?? body)
  }

  #pretend(property: 'headersSent' | 'writableEnded'): void {
    Object.defineProperty(this.#response, property, { value: true, configurable: true })
  }
}

const pathOf = (request: IncomingRequest): string =>
  String(Object(request).originalUrl ?? request.url).replace(/\?.*/s, '')

/**
 * Returns the pattern of Express's route, or else the request's path. Behind a pattern such as
 * `/trpc/*rest`, another router decides, so the path says more.
 */
function routeOf(request: IncomingRequest): Route {
  const { app, baseUrl = '', route } = Object(request)
  if (typeof route?.path !== 'string' || route.path.includes('*')) return { route: pathOf(request) }
  // A router may be mounted at `/teams/:team`. Only an application remembers its own pattern.
  return { route: `${baseUrl}${route.path}`, isTemplate: !baseUrl || baseUrl === app?.path?.() }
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
