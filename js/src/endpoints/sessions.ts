// Connects express-session and cookie-session to the guard of a request. Each library announces
// itself by a member that it gives the request: `sessionStore` or `sessionOptions`.
import { AsyncLocalStorage } from 'node:async_hooks'
import { type Context, warnOnce } from './context.js'
import { type Call, intercept } from './intercept.js'
import type { IncomingRequest, OutgoingResponse } from './messages.js'
import { type Purpose, type Session, SessionGuard } from './session-guard.js'

/** What is known about the session of one request. */
interface Watched {
  readonly guard: SessionGuard
  /** The id and the cookie's settings that express-session has found in its store. */
  stored?: { readonly id: unknown; readonly cookie: unknown }
  /** Whether the request has saved that session. */
  hasSaved?: boolean
  /** Returns the names of the cookies of cookie-session that must not be sent. */
  unsaved?: () => string[]
}

const watched = new WeakMap<object, Watched>()
const guardedStores = new WeakSet<object>()

/** Guards the session that later middleware gives a request. */
export function guardSession(
  context: Context,
  request: IncomingRequest,
  response: OutgoingResponse,
  purpose: Purpose,
): SessionGuard {
  const enclosing = watched.get(request)
  if (enclosing) return enclosing.guard
  const guard = new SessionGuard(purpose, String(Object(request).originalUrl ?? request.url))
  const watch: Watched = { guard }
  watched.set(request, watch)
  onAssigned(request, 'sessionStore', (store) => guardStore(context, Object(store)))
  // cookie-session then defines `session`, and then wraps `writeHead`, all before the next handler.
  onAssigned(request, 'sessionOptions', () => {
    onAssigned(response, 'writeHead', () => guardCookie(watch, request, response))
  })
  if (purpose === 'load') return guard

  // Both libraries have set their cookies when the head is really written.
  intercept(response, 'writeHead', (writeHead, args) => {
    dropRenewedCookies(request, response, watch.unsaved?.() ?? [])
    return writeHead(...args)
  })
  // The user's next request must find what a refresh has saved.
  intercept(response, 'end', (end, args) => {
    if (!guard.saving) return end(...args)
    guard.saving.then(() => end(...args)).catch((error) => response.destroy(error))
    return response
  })
  // A handler may never end its response if the browser has left.
  Object(response).once?.('close', () => guard.settle())
  return guard
}

/** Calls a function after the next assignment to a member, which is then an ordinary one again. */
function onAssigned(target: object, name: string, listener: (value: unknown) => void): void {
  const earlier: unknown = Reflect.get(target, name)
  function set(value: unknown): void {
    Object.defineProperty(target, name, { value, writable: true, enumerable: true })
    listener(value)
  }
  Object.defineProperty(target, name, { get: () => earlier, set, configurable: true })
}

/** Makes a store of express-session, which all requests share, ask the guard of each. */
function guardStore(context: Context, store: object): void {
  if (guardedStores.has(store)) return
  guardedStores.add(store)
  const skip = (callback: unknown) => queueMicrotask(() => (callback as Call | undefined)?.())
  /** The store's writes are no action of the request, so they are not recorded. */
  function write(method: Call, [id, session, callback]: unknown[]): unknown {
    const bound = typeof callback === 'function' ? AsyncLocalStorage.bind(callback as Call) : callback
    return context.storage.run(undefined, () => method(id, session, bound))
  }

  for (const name of ['createSession', 'generate']) {
    intercept(store, name, (make, args) => {
      const made = make(...args)
      const request = Object(args[0])
      const watch = watched.get(request)
      // A reload or a new id does not change what the request began with.
      if (!watch || watch.stored) return made
      const { session } = request
      const cookie = Object.assign(Object.create(Object.getPrototypeOf(session.cookie)), session.cookie)
      watch.stored = { id: name === 'generate' ? undefined : session.id, cookie }
      watch.guard.load(session, () => request.session)
      return made
    })
  }
  intercept(store, 'touch', (touch, args) => {
    const watch = watched.get(Object(args[1]).req)
    if (!watch) return touch(...args)
    return watch.guard.purpose === 'load' ? write(touch, args) : skip(args[2])
  })
  intercept(store, 'set', (set, args) => {
    const [id, session, callback] = args as [unknown, Session, unknown]
    const watch = watched.get(Object(session).req)
    if (!watch) return set(...args)
    const { guard, stored } = watch
    if (guard.purpose === 'load' || !stored || id !== stored.id) return write(set, args)
    // With the stored cookie, the session keeps its expiry.
    const save = (done: unknown) =>
      write(set, [id, { ...session, cookie: stored.cookie, flash: guard.flashOf(session) }, done])
    if (!guard.isUndecided) {
      // After one save, even a return to the first state is a change.
      watch.hasSaved ||= guard.maySave(session)
      return watch.hasSaved ? save(callback) : skip(callback)
    }
    // express-session holds the body's last byte back until the store has answered.
    guard.defer(session, () =>
      new Promise<void>((resolve, reject) => {
        save((error: unknown) => (error ? reject(error) : resolve()))
      }).catch((error) => warnOnce(context, 'session', `cannot save the session of a refresh: ${error}`)),
    )
    return skip(callback)
  })
}

/** Watches `request.session` of cookie-session, which reads its cookie at the first use. */
function guardCookie(watch: Watched, request: IncomingRequest, response: OutgoingResponse): void {
  const { guard } = watch
  const { get, set } = Object.getOwnPropertyDescriptor(request, 'session') ?? {}
  if (!get || !set) return
  const read = (): Session | null => get.call(request)
  let state: 'unread' | 'new' | 'stored' = 'unread'
  function load(): Session | null {
    const session = read()
    if (state === 'unread' && session) {
      state = session.isNew ? 'new' : 'stored'
      guard.load(session, read)
    }
    return session
  }
  function replace(session: unknown): void {
    if (guard.purpose !== 'load') load()
    set?.call(request, session)
  }
  Object.defineProperty(request, 'session', { get: load, set: replace })
  if (guard.purpose === 'load') return

  // The library encodes the session in this call, which may come before the page's body.
  intercept(response, 'writeHead', (writeHead, args) => {
    const session = state === 'stored' && read()
    if (!session) return writeHead(...args)
    const added = session.flash
    const name: string = Object(request).sessionOptions.name ?? 'session'
    watch.unsaved ??= () => (guard.maySave({ ...read(), flash: added }) ? [] : [name, `${name}.sig`])
    session.flash = guard.flashOf(session)
    try {
      return writeHead(...args)
    } finally {
      session.flash = added
    }
  })
}

/** Removes the cookies that only extend what the browser has, and some others by their names. */
function dropRenewedCookies(request: IncomingRequest, response: OutgoingResponse, unsaved: string[]): void {
  const lines = [response.getHeaders()['set-cookie'] ?? []].flat().map(String)
  if (!lines.length) return
  const received = new Map(String(request.headers.cookie).split(';').map(cookieOf))
  const kept = lines.filter((line) => {
    const [name, value] = cookieOf(line)
    return isDeletion(line) || (value !== received.get(name) && !unsaved.includes(name))
  })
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
