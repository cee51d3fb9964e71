/** A connector for Laravel Echo: `new Echo({ broadcaster: TidewireConnector, client })`. */
import { type Client, theClient } from '../../client/client.js'
import { EchoChannel } from './echo-channel.js'
import { outlastSession } from './session.js'

const STATUSES = {
  idle: 'disconnected',
  connecting: 'connecting',
  connected: 'connected',
  waiting: 'reconnecting',
  'signed-out': 'failed',
  stopped: 'disconnected',
} as const
type Status = (typeof STATUSES)[keyof typeof STATUSES]

/** After these events, a page may have another session without having been loaded again. */
const NAVIGATIONS = ['inertia:navigate', 'livewire:navigated']

/** Gives Echo the channels of a Tidewire client. */
export class TidewireConnector {
  /** The open channels by their full names, from which Echo reads them. */
  readonly channels: Record<string, EchoChannel> = Object.create(null)
  readonly #client: Client
  readonly #namespace: string | false
  /** Laravel repeats this id in an event for `toOthers`, and this page then ignores the event. */
  readonly #socketId = crypto.getRandomValues(new Uint32Array(2)).join('.')

  constructor({ client, namespace = 'App.Events' }: { client?: Client; namespace?: string | false }) {
    this.#client = theClient(client)
    this.#namespace = namespace
    outlastSession(this.#client)
    for (const name of NAVIGATIONS) globalThis.document?.addEventListener(name, () => this.#signInIfNeeded())
  }

  channel(name: string): EchoChannel {
    if (this.channels[name]) return this.channels[name]
    this.channels[name] = new EchoChannel(this.#client, name, this.#namespace, this.#socketId)
    this.#signInIfNeeded()
    return this.channels[name]
  }

  privateChannel = (name: string): EchoChannel => this.channel(`private-${name}`)
  presenceChannel = (name: string): EchoChannel => this.channel(`presence-${name}`)
  listen = (name: string, event: string, listener: CallableFunction) => this.channel(name).listen(event, listener)
  socketId = (): string => this.#socketId
  connectionStatus = (): Status => STATUSES[this.#client.connection.getSnapshot().status]

  onConnectionChange(listener: (status: Status) => void): () => void {
    return this.#client.connection.subscribe(({ status }) => listener(STATUSES[status]))
  }

  leave(name: string): void {
    for (const prefix of ['', 'private-', 'presence-']) this.leaveChannel(prefix + name)
  }

  leaveChannel(name: string): void {
    this.channels[name]?.unsubscribe()
    delete this.channels[name]
  }

  /** Leaves all channels. The client stays open, because live pages share it. */
  disconnect(): void {
    for (const name of Object.keys(this.channels)) this.leaveChannel(name)
  }

  /** A connection keeps the cookies of its handshake, so a guest's cannot see a later login. */
  #signInIfNeeded(): void {
    const { status, user } = this.#client.connection.getSnapshot()
    const isGuest = status === 'signed-out' || (status === 'connected' && !user)
    const needsUser = Object.keys(this.channels).some((name) => /^(private|presence)-/.test(name))
    if (isGuest && needsUser) this.#client.signIn()
  }
}
