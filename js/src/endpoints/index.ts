/** The backend's side of live endpoints: tells Tidewire which statements a request has run. */
import { contextOf, recordersOf, urlOf, warnOnce } from './context.js'
import { serveFetch } from './fetch.js'
import type { IncomingRequest, OutgoingResponse } from './messages.js'
import { serveNode } from './node.js'
import { Pages } from './pages.js'
import { Registrar } from './registrar.js'
import { Tracer } from './tracer.js'
import type { Adapter } from './treatment.js'

export type { IncomingRequest, OutgoingResponse }

/** Options of {@link liveEndpoints}. Without a key, as in a build, the adapter is off. */
export interface LiveEndpointsOptions {
  /** The address of Tidewire. Default: `TIDEWIRE_URL`, or `http://127.0.0.1:8080`. */
  readonly url?: string | URL | undefined
  /** One of the server's `backend_keys`. Default: `TIDEWIRE_KEY`. */
  readonly key?: string | undefined
  /** Turns the adapter on or off. Default: `TIDEWIRE_ENABLED`, or off if `NODE_ENV` is `test`. */
  readonly enabled?: boolean | undefined
  /** Makes HTML pages live too, by adding a script to them. */
  readonly pages?: boolean | undefined
  /** Where that script reaches Tidewire. Default: `TIDEWIRE_PUBLIC_URL`, or `url`. */
  readonly publicUrl?: string | undefined
  /** The path at which browsers reach the application. Default: where Express has mounted it. */
  readonly root?: string | undefined
  /** Prefixes of the paths whose pages are live although shared caches may keep them. */
  readonly cachedPages?: readonly string[] | undefined
  /** Prefixes of the paths whose requests are left alone. */
  readonly skip?: readonly string[] | undefined
  /** How long a response waits for its ticket. Default 250. */
  readonly timeoutMs?: number | undefined
}

/** The result of {@link LiveEndpoints.track}. */
export interface Tracked<T> {
  readonly value: T
  /** The ticket for `whenChanged`. It is null if no statement has run. */
  readonly ticket: string | null
}

/** Makes endpoints live. Its members work without `this`. */
export interface LiveEndpoints {
  /** Wraps a fetch handler. A GET request with the header `Tidewire-Live` gets a ticket. */
  <Incoming extends Request = Request, Rest extends unknown[] = []>(
    handler: (request: Incoming, ...rest: Rest) => Response | Promise<Response>,
  ): (request: Incoming, ...rest: Rest) => Promise<Response>
  /** Wraps a handler of `node:http` in the same way, such as one of Next.js's Pages Router. */
  <Incoming extends IncomingRequest, Outgoing extends OutgoingResponse, Result>(
    handler: (request: Incoming, response: Outgoing) => Result,
  ): (request: Incoming, response: Outgoing) => Result
  /** Is the same, and infers the types of a handler of `node:http` that declares none. */
  node<Incoming extends IncomingRequest, Outgoing extends OutgoingResponse, Result>(
    handler: (request: Incoming, response: Outgoing) => Result,
  ): (request: Incoming, response: Outgoing) => Result
  /** Does the same for all later routes of Express. Mount it before the session's middleware. */
  middleware(request: IncomingRequest, response: OutgoingResponse, next: () => void): void
  /**
   * Records what a pool or connection of pg, postgres.js or mysql2 runs. Use the result. Pass a
   * Prisma client too, so that it does not merge the reads of different requests.
   */
  trace<Driver extends object>(driver: Driver): Driver
  /** Records a statement of another driver. Outside a live request, it does nothing. */
  record(sql: string, params?: readonly unknown[]): void
  /** Runs a function, such as a server component's reads, and returns a ticket with its value. */
  track<T>(read: () => T | PromiseLike<T>): Promise<Tracked<T>>
  /** Withholds the request's ticket. Call it if a response with status 200 reports an error. */
  discard(): void
}

/** Returns the wrappers that make a backend's reads live. Tidewire's failure never fails them. */
export function liveEndpoints(options: LiveEndpointsOptions = {}): LiveEndpoints {
  const { key = process.env.TIDEWIRE_KEY ?? '', enabled = isEnabledByEnvironment(), timeoutMs = 250 } = options
  const { root, skip = [], cachedPages = [] } = options
  const url = urlOf(options)
  const publicUrl = options.publicUrl || process.env.TIDEWIRE_PUBLIC_URL || url
  const context = contextOf(url)
  if (enabled && !key) {
    warnOnce(context, 'no key', "nothing is live without a key: set TIDEWIRE_KEY to one of the server's backend_keys")
  }
  const isOn = enabled && key !== ''
  const registrar = new Registrar(context, { url, key: isOn ? key : '', timeoutMs })
  const adapter: Adapter = {
    context,
    registrar,
    pages: isOn && options.pages ? new Pages({ publicUrl, root, cachedPages }) : undefined,
    skips: (path) => !isOn || skip.some((prefix) => path.startsWith(prefix)),
  }
  const tracer = new Tracer(context)

  function wrap(handler: (request: never, ...rest: never[]) => unknown) {
    return (request: Request | IncomingRequest, ...rest: unknown[]) => {
      const respond = () => handler(request as never, ...(rest as never[]))
      // A framework's requests may be of another class than the global one.
      const isFetch = typeof request.headers.has === 'function'
      if (isFetch) return serveFetch(adapter, request as Request, respond as () => Promise<Response>)
      return serveNode(adapter, request as IncomingRequest, rest[0] as OutgoingResponse, respond)
    }
  }

  const members: Pick<LiveEndpoints, keyof LiveEndpoints> = {
    node: (handler) => (request, response) => serveNode(adapter, request, response, () => handler(request, response)),
    middleware: (request, response, next) => serveNode(adapter, request, response, next),
    trace: (driver) => tracer.trace(driver),
    record: (sql, params) => tracer.record([sql, params]),
    track: (read) => registrar.track(read),
    discard() {
      for (const recorder of recordersOf(context)) recorder.discard()
    },
  }
  return Object.assign(wrap, members) as LiveEndpoints
}

function isEnabledByEnvironment(): boolean {
  const value = process.env.TIDEWIRE_ENABLED
  if (!value) return process.env.NODE_ENV !== 'test'
  if (value === '1' || value === 'true') return true
  if (value === '0' || value === 'false') return false
  throw new TypeError(`tidewire: TIDEWIRE_ENABLED is "${value}"; use 1, true, 0 or false`)
}
