// Keeps a page's refresh from renewing a session of express-session or cookie-session, and from
// consuming its flash messages. The session is saved only if the request has put a new text into
// it, such as a rotated token or a CSRF secret, without which the user's next request would fail.
import { Buffer } from 'node:buffer'
import { type Call, intercept } from './intercept.js'
import type { IncomingRequest, OutgoingResponse } from './messages.js'

/** express-session keeps its expiry under the first key, and connect-flash uses the second. */
const VOLATILE_KEYS = ['cookie', 'flash']
const ISO_TIME = /^\d{4}-\d\d-\d\dT/

const refreshes = new WeakSet<object>()
const guardedStores = new WeakSet<object>()

/** The part of express-session's store that is read. */
interface Store {
  get(id: unknown, callback: (error: unknown, session: unknown) => void): void
}

/** Guards the session that a refresh has, or that later middleware gives it. */
export function guardSession(request: IncomingRequest, response: OutgoingResponse): void {
  if (!request.headers.cookie || refreshes.has(request)) return
  refreshes.add(request)
  let store: Store | undefined
  function setStore(next: Store | undefined): void {
    store = next
    if (next) guardStore(next)
  }
  setStore(Object(request).sessionStore)
  Object.defineProperty(request, 'sessionStore', { get: () => store, set: setStore, configurable: true })

  // Both libraries set their cookies when the head is written.
  intercept(response, 'writeHead', (writeHead, args) => {
    dropRenewedCookies(request, response)
    return writeHead(...args)
  })
}

/** Makes a store, which all requests share, ignore the renewals of refreshes. */
function guardStore(store: Store): void {
  if (guardedStores.has(store)) return
  guardedStores.add(store)
  const isOfRefresh = (session: unknown) => refreshes.has(Object(session).req)
  const skip = (callback: unknown) => queueMicrotask(() => (callback as Call | undefined)?.())

  intercept(store, 'touch', (touch, args) => {
    const [, session, callback] = args
    return isOfRefresh(session) ? skip(callback) : touch(...args)
  })
  intercept(store, 'set', (set, args) => {
    const [id, session, callback] = args
    if (!isOfRefresh(session)) return set(...args)
    return store.get(id, (_error, stored) => (stored && !hasNewText(session, stored) ? skip(callback) : set(...args)))
  })
}

/** Removes the cookies that only extend what the browser has. */
function dropRenewedCookies(request: IncomingRequest, response: OutgoingResponse): void {
  const lines = [response.getHeaders()['set-cookie'] ?? []].flat().map(String)
  if (!lines.length) return
  const received = new Map(String(request.headers.cookie).split(';').map(cookieOf))
  const sent = new Map(lines.map(cookieOf))
  const renewed = [...sent.keys()].filter((name) => sent.get(name) === received.get(name))

  const { sessionOptions } = Object(request)
  const name: string = sessionOptions?.name ?? 'session'
  const before = sessionOptions && decode(received.get(name))
  const after = sessionOptions && decode(sent.get(name))
  if (before && after && !hasNewText(after, before)) renewed.push(name, `${name}.sig`)

  const kept = lines.filter((line) => !renewed.includes(cookieOf(line)[0]) || isDeletion(line))
  if (kept.length) response.setHeader('set-cookie', kept)
  else response.removeHeader('set-cookie')
}

/** Returns the name and the value with which a text begins. */
function cookieOf(text: string): [name: string, value: string] {
  const [, name = '', value = ''] = /^\s*([^=;]*)=([^;]*)/.exec(text) ?? []
  return [name, value]
}

function isDeletion(line: string): boolean {
  const expires = /;\s*expires=([^;]+)/i.exec(line)?.[1] ?? ''
  return /;\s*max-age=(0|-)/i.test(line) || Date.parse(expires) < Date.now()
}

/** Returns the session in a cookie of cookie-session, or undefined if the value is none. */
function decode(value = ''): unknown {
  try {
    return JSON.parse(Buffer.from(value, 'base64').toString())
  } catch {
    return undefined
  }
}

function hasNewText(session: unknown, earlier: unknown): boolean {
  const known = textsOf(earlier)
  return [...textsOf(session)].some((text) => !known.has(text))
}

/** Returns the strings of a session at any depth, except for times and flash messages. */
function textsOf(session: unknown): Set<string> {
  const texts = new Set<string>()
  JSON.stringify(session, (key, value) => {
    if (VOLATILE_KEYS.includes(key)) return undefined
    if (typeof value === 'string' && value && !ISO_TIME.test(value)) texts.add(value)
    return value
  })
  return texts
}
