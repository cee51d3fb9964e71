import type { ClientContext } from './plugin.js'
import type { Context, Subscriber } from '../subscription/context.js'
import { createSharedChannel, type SharedChannel } from '../channel/channel.js'
import { createPublisher } from '../channel/publisher.js'
import { type ConnectionOptions, createConnection } from '../connection/connection.js'

/** What a client keeps for all who ask for the same. */
export interface Shared {
  /** Another user has come: nothing of the one before stays. */
  _forget(): void
}

// So many lists that were shown last stay, for a user who comes back to them.
const RECENT = 16

/**
 * A connection and the channels on it: what a client is made of. share makes what arrives safe for
 * all who get it.
 */
export function createCore(options: CoreOptions, share: Context['freeze'] = (value) => value, loaders?: Pick<ConnectionOptions, '_shared' | '_fallback'>) {
  // Weakly, so that a page that visits many channels does not keep them all. Kept are those in use
  // (`active`), those that are watched, and those that were shown last.
  const known = new Map<string, WeakRef<Shared>>()
  const active = new Map<unknown, Subscriber>()
  const watched = new Map<object, object>()
  const recent = new Set<Shared>()
  let lastSid = 0
  const each = (call: (active: Subscriber) => void) => [...active.values()].forEach(call)

  const connection = createConnection(
    { ...options, ...loaders },
    {
      _ready(session) {
        // Before anything is asked for: what a page began with may be of another user.
        context.plugin?.onAuthenticated()
        publisher._ready(session)
        each((one) => one.onConnect())
        context.queries?.onConnect()
      },
      _take(frame) {
        if (frame.type === 'published' && (frame.epoch || !frame.offset)) publisher._done(frame)
        else if (frame.type === 'refused' && frame.re === 'publish') publisher._refused(frame)
        else {
          const { channel } = frame as { readonly channel?: string }
          if (channel) context.plugin?.onFrame(frame)
          ;(channel ? active.get(channel) : context.queries)?.onFrame(frame)
        }
      },
      _beat: () => each((one) => one.onHeartbeat?.()),
      _again() {
        // A new token may have other claims.
        context.plugin?.onAuthenticated()
        each((one) => one.onReauthorize?.())
      },
      _lost() {
        publisher._lost()
        context.queries?.onDisconnect()
        each((one) => one.onDisconnect())
      },
      _forget() {
        publisher._forget()
        context.plugin?.onUserChanged()
        self._each((one) => one._forget())
      },
      _busy: () => active.size > 0 || publisher._busy(),
    },
  )
  const publisher = createPublisher(connection)
  const context: ClientContext = {
    connection,
    publisher,
    stateIntervalMs: options.stateIntervalMs ?? 33,
    nextId: () => String(++lastSid),
    attach(key, subscriber) {
      active.set(key, subscriber)
      connection._use()
    },
    detach(key, subscriber) {
      if (active.get(key) === subscriber) active.delete(key)
    },
    pin(key, owner, on) {
      if (on) watched.set(key, owner)
      else watched.delete(key)
    },
    freeze: share,
  }

  const self = {
    _context: context,
    _active: active,

    /** The one with a key, made when there is none. */
    _shared<T extends Shared>(key: string, make: () => T): T {
      let one = known.get(key)?.deref() as T | undefined
      if (!one) {
        for (const [other, reference] of known) if (!reference.deref()) known.delete(other)
        one = make()
        known.set(key, new WeakRef<Shared>(one))
      }
      // The newest are at the end.
      recent.delete(one)
      recent.add(one)
      const [oldest] = recent
      if (recent.size > RECENT) recent.delete(oldest as Shared)
      return one
    },

    /** Calls call with all that is known. */
    _each(call: (one: Shared) => void): void {
      for (const reference of known.values()) {
        const one = reference.deref()
        if (one) call(one)
      }
    },

    _channel: (name: string): SharedChannel => self._shared(name, () => createSharedChannel(name, context)),
    connection: connection._state,
    connect: connection._begin,
    close: connection._close,
  }
  return self
}

export type Core = ReturnType<typeof createCore>

interface CoreOptions extends ConnectionOptions {
  readonly stateIntervalMs?: number | undefined
}
