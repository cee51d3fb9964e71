import type { Channel } from '../../channel/channel.js'
import type { Message } from '../../channel/messages.js'
import type { RosterState } from '../../channel/presence.js'
import type { Client } from '../../client/client.js'

// Echo's own signatures take any function.
type Listener = CallableFunction
/** The kinds of listeners. Events have a prefix, so that no message can pose as another kind. */
type Kind = `event:${string}` | 'all' | 'subscribed' | 'error' | 'here' | 'joining' | 'leaving'

const NOTIFICATION = '.Illuminate\\Notifications\\Events\\BroadcastNotificationCreated'

/** One of Echo's channels. Its methods are bound, because Vue and Alpine call them on proxies. */
export class EchoChannel {
  readonly #client: Client
  readonly #channel: Channel
  /** What the name of an event's class begins with. */
  readonly #prefix: string
  readonly #stops: (() => void)[] = []
  #listeners: { readonly kind: Kind; readonly listener: Listener }[] = []
  /** The data of each member, once `here` has been told. */
  #members: Map<string, unknown> | undefined

  constructor(client: Client, name: string, namespace: string | false, socketId: string) {
    const channel = client.channel(name)
    this.#client = client
    this.#channel = channel
    this.#prefix = namespace ? `${namespace}.`.replaceAll('.', '\\') : ''
    this.#stops.push(channel.on('message', (message) => this.#receive(message, socketId)))
    if (name.startsWith('presence-')) this.#stops.push(channel.presence(null).close)
    // The subscription may be live already, and listeners are added after this returns.
    queueMicrotask(() => {
      const isOpen = this.#stops.length > 0
      if (isOpen) this.#watch()
    })
  }

  listen = (event: string, listener: Listener): this => this.#on(this.#kindOf(event), listener)
  stopListening = (event: string, listener?: Listener): this => this.#off(this.#kindOf(event), listener)
  listenToAll = (listener: Listener): this => this.#on('all', listener)
  stopListeningToAll = (listener?: Listener): this => this.#off('all', listener)
  listenForWhisper = (event: string, listener: Listener): this => this.listen(`.client-${event}`, listener)
  stopListeningForWhisper = (event: string, one?: Listener): this => this.stopListening(`.client-${event}`, one)
  notification = (listener: Listener): this => this.listen(NOTIFICATION, listener)
  stopListeningForNotification = (listener?: Listener): this => this.stopListening(NOTIFICATION, listener)
  subscribed = (listener: Listener): this => this.#on('subscribed', listener)
  error = (listener: Listener): this => this.#on('error', listener)
  here = (listener: Listener): this => this.#on('here', listener)
  joining = (listener: Listener): this => this.#on('joining', listener)
  leaving = (listener: Listener): this => this.#on('leaving', listener)

  whisper = (event: string, data: unknown): this => {
    this.#channel
      .publish({ event: `client-${event}`, data }, { echo: false })
      .catch((error) => console.warn('tidewire: a whisper was not delivered', error))
    return this
  }

  unsubscribe(): void {
    for (const stop of this.#stops.splice(0)) stop()
  }

  #kindOf(event: string): Kind {
    const isFullName = /^[.\\]/.test(event)
    if (isFullName) return `event:${event.slice(1)}`
    return `event:${this.#prefix}${event.replaceAll('.', '\\')}`
  }

  #on(kind: Kind, listener: Listener): this {
    this.#listeners = [...this.#listeners, { kind, listener }]
    return this
  }

  #off(kind: Kind, listener: Listener | undefined): this {
    this.#listeners = this.#listeners.filter((one) => one.kind !== kind || (listener && one.listener !== listener))
    return this
  }

  #emit(kind: Kind, ...values: unknown[]): void {
    for (const one of this.#listeners) if (one.kind === kind) one.listener(...values)
  }

  #receive({ data: envelope, from }: Message, socketId: string): void {
    const { event, data, socket } = Object(envelope)
    if (typeof event !== 'string' || socket === socketId) return
    // Only the backend's messages have no sender. Users can send nothing but whispers.
    if (from && !event.startsWith('client-')) return
    this.#emit(`event:${event}`, data, from ? { user_id: from.actor } : {})
    const isInNamespace = this.#prefix && event.startsWith(this.#prefix)
    this.#emit('all', isInNamespace ? event.slice(this.#prefix.length) : `.${event}`, data)
  }

  #watch(): void {
    const { state, roster } = this.#channel
    const onState = state.subscribe(({ status, error }) => {
      if (status === 'live') this.#emit('subscribed')
      if (status === 'refused') this.#emit('error', error)
    })
    const onRoster = roster.subscribe((now) => {
      if (now.status !== 'live') this.#members = undefined
      else if (this.#members || !this.#awaitsUser(now))
        this.#compare(new Map(now.members.map(({ id, data }) => [id, data])))
    })
    this.#stops.push(onState, onRoster)
  }

  /** Echo's `here` includes the user, whose own join may come after the first roster. */
  #awaitsUser({ members, total, error }: RosterState): boolean {
    const { user } = this.#client.connection.getSnapshot()
    const willListUser = user !== undefined && !error && total === members.length
    return willListUser && !members.some(({ id }) => id === user)
  }

  #compare(members: Map<string, unknown>): void {
    const before = this.#members
    this.#members = members
    if (!before) {
      this.#emit('here', [...members.values()])
      return
    }
    for (const [id, data] of members) if (!before.has(id)) this.#emit('joining', data)
    for (const [id, data] of before) if (!members.has(id)) this.#emit('leaving', data)
  }
}
