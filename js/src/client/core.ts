import type { ClientContext } from './plugin.js'
import type { Context, Host, Shared, SharedKind, Subscriber } from '../subscription/context.js'
import { createSharedChannel, type SharedChannel } from '../channel/channel.js'
import { createPublisher } from '../channel/publisher.js'
import { type ConnectionOptions, createConnection } from '../connection/connection.js'

/** A connection and the channels on it: what a client is made of. */
export interface Core extends Pick<Host, 'connection' | '_shared' | '_entries'> {
  readonly _context: ClientContext
  readonly _channel: (name: string) => SharedChannel
  readonly connect: () => void
  readonly close: () => void
}

// So many lists that were shown last stay, for a user who comes back to them.
const RECENT = 16

/** Makes a {@link Core}. `share` makes what arrives safe for all who get it. */
export function createCore(options: CoreOptions, share: Context['freeze'] = (value) => value, loaders?: Pick<ConnectionOptions, '_shared' | '_fallback'>): Core {
  // Weakly, so that a page that visits many channels does not keep them all. Kept are those in use
  // (`active`), those that are watched, and those that were shown last.
  const known = new Map<string, { readonly kind: SharedKind; readonly reference: WeakRef<Shared> }>()
  const active = new Map<unknown, Subscriber>()
  const watched = new Map<object, object>()
  const recent = new Set<Shared>()
  let lastSid = 0
  const each = (call: (active: Subscriber) => void) => [...active.values()].forEach(call)

  const connection = createConnection(
    { ...options, ...loaders },
    {
      onConnect(session) {
        // Before anything is asked for: what a page began with may be of another user.
        context.plugin?.onAuthenticated()
        publisher._ready(session)
        each((one) => one.onConnect())
        context.queries?.onConnect()
      },
      onFrame(frame) {
        if (frame.type === 'published' && (frame.epoch || !frame.offset)) publisher._done(frame)
        else if (frame.type === 'refused' && frame.re === 'publish') publisher._refused(frame)
        else {
          const { channel } = frame as { readonly channel?: string }
          if (channel) context.plugin?.onFrame(frame)
          ;(channel ? active.get(channel) : context.queries)?.onFrame(frame)
        }
      },
      onHeartbeat: () => each((one) => one.onHeartbeat?.()),
      onReauthorize() {
        // A new token may have other claims.
        context.plugin?.onAuthenticated()
        each((one) => one.onReauthorize?.())
      },
      onDisconnect() {
        publisher._lost()
        context.queries?.onDisconnect()
        each((one) => one.onDisconnect())
      },
      onUserChanged() {
        publisher._forget()
        context.plugin?.onUserChanged()
        for (const { reference } of known.values()) reference.deref()?._forget()
      },
      isBusy: () => active.size > 0 || publisher._busy(),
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
      connection.connectUnlessStopped()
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

  const self: Core = {
    _context: context,

    _shared<T extends Shared>(kind: SharedKind, key: string, make: () => T): T {
      const id = `${kind} ${key}`
      let one = known.get(id)?.reference.deref() as T | undefined
      if (!one) {
        for (const [other, { reference }] of known) if (!reference.deref()) known.delete(other)
        one = make()
        known.set(id, { kind, reference: new WeakRef(one) })
      }
      // The newest are at the end.
      recent.delete(one)
      recent.add(one)
      const [oldest] = recent
      if (recent.size > RECENT) recent.delete(oldest as Shared)
      return one
    },

    _entries(kind) {
      const entries: Shared[] = []
      for (const entry of known.values()) {
        const one = entry.kind === kind && entry.reference.deref()
        if (one) entries.push(one)
      }
      return entries
    },

    _channel: (name) => self._shared('channel', name, () => createSharedChannel(name, context)),
    connection: connection.state,
    connect: connection.connect,
    close: connection.close,
  }
  return self
}

interface CoreOptions extends ConnectionOptions {
  readonly stateIntervalMs?: number | undefined
}
