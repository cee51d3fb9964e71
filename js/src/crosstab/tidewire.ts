import type { BackoffOptions } from '../util/backoff.js'
import type { SharedChannel } from '../channel/channel.js'
import type { Message } from '../channel/messages.js'
import { whenUnsubscribed } from '../channel/unsubscribe.js'
import { type Core, createCore } from '../client/core.js'
import type { WebSocketLike } from '../transport/types.js'
import { TidewireError } from '../util/error.js'
import type { Standing } from '../subscription/lifecycle.js'
import type { Wake } from '../util/platform.js'
import { fromFailure, toFailure } from './failure.js'
import { throughJSON } from './clone.js'
import { watchSockets } from './sockets.js'
import type { DataBusTransport, Position, SendOptions, TransportEvents } from './transport.js'

/** Configuration of a {@link TidewireTransport}: what structured cloning takes. */
export interface TidewireConfig {
  /**
   * The server's socket, as of `createClient`. In a worker it is relative to the worker's script.
   */
  readonly url: string
  /**
   * The credential. `bridge`: the page is asked for one, when connecting and when it is refused or
   * about to expire. Absent: an anonymous client.
   */
  readonly token?: string | undefined
  /** This page's build: see `createClient`. */
  readonly build?: string
  readonly backoff?: BackoffOptions
  readonly heartbeatMs?: number
  readonly queueSize?: number
}

interface Subscription {
  readonly channel: SharedChannel
  /** Ends it at once, and not after a while as a page does. */
  end(): void
}

/**
 * The connection to a Tidewire server as a transport; a topic is a channel. Where the channel has a
 * history publications carry their positions, and none is missed or handed over twice, also across
 * connections; what the server does not have any more is `lost`. Where it has none, `lost` is told
 * after each reconnect.
 *
 * Calls while it is not started do nothing or reject with CLOSED.
 */
export class TidewireTransport implements DataBusTransport<TidewireConfig> {
  readonly encode = throughJSON
  readonly #WebSocket: WebSocketLike | undefined
  readonly #subscriptions = new Map<string, Subscription>()
  /** Unsubscribed, and the server has not said so yet. */
  readonly #ending = new Map<string, () => void>()
  #client: Core | undefined
  #events: TransportEvents | undefined
  #closed = (): Promise<void> => Promise.resolve()

  /** WebSocket: default the global one. */
  constructor({ WebSocket }: { readonly WebSocket?: WebSocketLike } = {}) {
    this.#WebSocket = WebSocket
  }

  async start({ token, ...config }: TidewireConfig, events: TransportEvents): Promise<void> {
    const { WebSocket, closed } = watchSockets(this.#WebSocket)
    let reason: 'connect' | 'expired' = 'connect'
    const ask = async () => {
      if (!events.credential) throw new TidewireError('SOCKET_UNAUTHENTICATED', { cause: 'no page gives a credential' })
      const now = reason
      reason = 'expired'
      // The page may have said no with an error of another making.
      return events.credential(now).catch((error) => Promise.reject(fromFailure(toFailure(error))))
    }
    const client = createCore({ ...config, WebSocket, token: token === 'bridge' ? ask : token })
    this.#client = client
    this.#events = events
    this.#closed = closed
    let last = 'idle'
    client.connection.subscribe((state) => {
      const { status } = state
      // It was a detail that changed.
      if (status === last || client !== this.#client) return
      last = status
      this.#soon(() => {
        if (status === 'connected' || status === 'connecting') events.status(status)
        else if (status === 'stopped' || status === 'signed-out') events.status('error', state.error)
        else events.status('disconnected', ...(state.error ? [state.error] : []))
      })
    })
    this.#soon(client.connect)
  }

  async stop(): Promise<void> {
    const client = this.#client
    this.#client = this.#events = undefined
    this.#subscriptions.clear()
    for (const ended of this.#ending.values()) ended()
    client?.close()
    await this.#closed()
  }

  subscribe(topic: string, from?: Position): void {
    if (!this.#client || this.#subscriptions.has(topic)) return
    this.#ending.get(topic)?.()
    const channel = this.#client._channel(topic)
    const { error } = channel.state.getSnapshot()
    if (error) this.#soon((events) => events.refused(topic, error, false)) // no channel has such a name
    else this.#subscriptions.set(topic, this.#listen(channel, topic, from))
  }

  async unsubscribe(topic: string): Promise<void> {
    const subscription = this.#subscriptions.get(topic)
    const client = this.#client
    if (!client || !subscription) return
    this.#subscriptions.delete(topic)
    const asked = client._context.connection.connected && subscription.channel.state.getSnapshot().status !== 'refused'
    subscription.end()
    if (!asked) return
    await new Promise<void>((resolve) => {
      const end = whenUnsubscribed(client._context, topic, () => {
        this.#ending.delete(topic)
        resolve()
      })
      this.#ending.set(topic, end)
    })
  }

  async publish(topic: string, data: unknown, { id, timeoutMs }: SendOptions = {}): Promise<void> {
    if (!this.#client) throw new TidewireError('CLOSED')
    const late = new AbortController()
    const timer = timeoutMs === undefined ? undefined : setTimeout(() => late.abort(new TidewireError('ANSWER_TIMEOUT')), timeoutMs)
    try {
      await this.#client._channel(topic).publish(throughJSON(data), { id, signal: late.signal })
    } finally {
      clearTimeout(timer)
    }
  }

  /** What the page heard, when this is in a worker. */
  wake(wake: Wake): void {
    this.#client?._context.connection.wake(wake)
  }

  #listen(channel: SharedChannel, topic: string, from: Position | undefined): Subscription {
    const client = this.#client
    // What is to be told before the next publication, or at the end of this task.
    let due: { lost: boolean } | undefined
    let skipped = false
    const tell = (position: Position | undefined) => {
      const { lost } = due as { lost: boolean }
      due = undefined
      this.#events?.subscribed(topic, position, lost)
    }
    const later = (lost: boolean) => {
      if (due) due.lost ||= lost
      else {
        due = { lost }
        this.#soon(() => due && client === this.#client && this.#subscriptions.get(topic) === subscription && tell(channel._position))
      }
    }
    const take = ({ data, id, offset }: Message) => {
      const position = channel._position
      if (skipped) {
        skipped = false
        due = { lost: true }
      }
      if (due) tell(position && offset !== undefined ? { epoch: position.epoch, offset: offset - 1 } : undefined)
      this.#events?.publication(topic, { data, id, ...(position && { position }) })
    }
    const heard = ({ status, error, retryAt }: Standing) => {
      if (status === 'live') later(false)
      if (status !== 'refused') return
      const retry = retryAt !== undefined
      if (!retry) {
        this.#subscriptions.delete(topic)
        subscription.end()
      }
      this.#events?.refused(topic, error, retry)
    }
    const offs = [
      channel.on('message', take as never, from && { since: from }),
      channel.on('lost', () => later(true)),
      // What is missing stands before the next publication, wherever that is.
      channel.on('skipped', () => (channel._position ? (skipped = true) : later(true))),
      channel.state.subscribe(heard),
    ]
    const subscription: Subscription = {
      channel,
      end() {
        for (const off of offs) off()
        channel._settle()
      },
    }
    return subscription
  }

  /** Nothing is told inside a call. */
  #soon(tell: (events: TransportEvents) => void): void {
    const client = this.#client
    queueMicrotask(() => {
      if (this.#events && client === this.#client) tell(this.#events)
    })
  }
}
