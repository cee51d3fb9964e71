import type { AnyRow, QueryRef } from '../definitions/definitions.js'
import type { Shape, WireMember } from '../protocol/frames.js'
import { digest, fromSnapshot } from '../query/list.js'
import { spellInput } from '../query/spelling.js'
import type { WebSocketLike } from '../transport/types.js'
import { canonical } from '../util/checksum.js'
import { encodeInput } from '../util/json.js'
import { StubStreams } from './stub-streams.js'

/** What a test has said about a query. */
export interface QueryFixture {
  readonly rows?: readonly AnyRow[] | undefined
  readonly status?: 'live' | 'stale' | 'refused'
  readonly code?: string
}

interface Command {
  readonly type: string
  readonly sid: string
  readonly id: string
  readonly channel: string
  readonly query?: string
  readonly input?: unknown
  readonly presence?: unknown
  readonly data?: unknown
  readonly key?: string
  readonly echo?: boolean
  readonly since?: { readonly offset: number }
}

interface Socket {
  onopen?: () => void
  onmessage?: (event: { data: string }) => void
  onclose?: (event: { code: number; reason: string }) => void
}

type ShapeOf = (query: string, input: unknown) => Shape | undefined

const SESSION = 'test-session'
// The outbox takes many microtasks between a write and its first effect here.
const SETTLE_TICKS = 256
const UNLIMITED = { framesPerSecond: 1e9, frameBurst: 1e9 }

const keyOf = (query: string, input: unknown = {}, reserved?: readonly string[]) =>
  canonical([query, spellInput(JSON.parse(encodeInput(input)), reserved)])

/** The server's side of a test client: it answers from fixtures, in microtasks. */
export class StubServer {
  readonly _published: { readonly channel: string; readonly data: unknown }[] = []
  readonly _streams = new StubStreams((frame) => this.#send(frame))
  readonly #user: string | undefined
  readonly #shapeOf: ShapeOf
  readonly #queries = new Map<string, QueryFixture>()
  readonly #rosters = new Map<string, readonly WireMember[]>()
  readonly #subscriptions = new Map<string, Command>()
  #socket: Socket | undefined
  #online = true
  #events = 0
  /** No write has begun since the test last set rows. */
  #rowsAreCurrent = true
  /** The id of the `reach` that waits for current rows. Optimistic updates show until then. */
  #reach: string | undefined

  constructor(user: string | undefined, shapeOf: ShapeOf) {
    this.#user = user
    this.#shapeOf = shapeOf
  }

  get _WebSocket(): WebSocketLike {
    const accept = (socket: Socket) => this.#accept(socket)
    const take = (text: string) => this.#take(JSON.parse(text))
    return class {
      readonly readyState = 1
      readonly bufferedAmount = 0
      readonly send = take
      constructor() {
        accept(this as Socket)
      }
      close() {}
    } as unknown as WebSocketLike
  }

  /** Resolves when both sides have gone quiet. It uses no timer, so tests may fake them. */
  async _settle(): Promise<void> {
    for (let seen = -1; seen !== this.#events;) {
      seen = this.#events
      for (let i = 0; i < SETTLE_TICKS; i++) await undefined
    }
  }

  _setOnline(online: boolean): void {
    this.#online = online
    if (!online) this.#socket?.onclose?.({ code: 1006, reason: '' })
  }

  _setQuery(ref: QueryRef<unknown> | string, fixture: QueryFixture): void {
    const key = typeof ref === 'string' ? ref : keyOf(ref.query, ref.input, ref.reserved)
    this.#queries.set(key, { ...this.#queries.get(key), ...fixture })
    for (const one of this.#subscriptions.values()) {
      if (one.query && (one.query === key || keyOf(one.query, one.input) === key)) this.#answerQuery(one, one.query)
    }
    // Makes the client ask again for what was rejected.
    if (fixture.status !== 'refused') this.#send({ type: 'authenticated' })
    if (!fixture.rows) return
    this.#rowsAreCurrent = true
    this.#answerReach()
  }

  _writeBegins(): void {
    this.#events++
    this.#rowsAreCurrent = false
  }

  _setRoster(channel: string, members: readonly WireMember[]): void {
    this.#rosters.set(channel, members)
    this.#send({ type: 'presence', channel, version: this.#events, total: members.length, snapshot: members })
  }

  _emit(channel: string, data: unknown): void {
    this.#send({ type: 'message', channel, id: `test-${this.#events}`, data })
  }

  #accept(socket: Socket): void {
    this.#socket = socket
    this.#subscriptions.clear()
    this.#reach = undefined
    this.#later(() => (this.#online ? socket.onopen?.() : this._setOnline(false)))
  }

  #later(run: () => void): void {
    this.#events++
    void Promise.resolve().then(run)
  }

  #send(frame: object): void {
    const socket = this.#socket
    const data = JSON.stringify(frame)
    this.#later(() => socket?.onmessage?.({ data }))
  }

  #take(command: Command): void {
    const { type, sid, id, channel, data, key } = command
    const me = { session: SESSION, actor: this.#user }
    if (type === 'hello')
      this.#send({ type: 'welcome', protocol: 1, connection: 'test', ...me, limits: UNLIMITED, streams: true })
    else if (type === 'subscribe') this.#subscribe(command)
    else if (type === 'reach') {
      this.#reach = id
      this.#answerReach()
    } else if (type === 'unsubscribe') {
      this.#subscriptions.delete(sid)
      this.#send({ type: 'unsubscribed', sid })
    } else if (type === 'publish') {
      this._published.push({ channel, data })
      if (command.echo !== false) this.#send({ type: 'message', channel, id, data, key, from: me })
      this.#send({ type: 'published', id })
    }
  }

  #subscribe(command: Command): void {
    const { sid, channel, query, presence } = command
    this.#subscriptions.set(sid, command)
    if (query) this.#answerQuery(command, query)
    else if (channel.startsWith('stream/')) this._streams._subscribe(channel, sid, command.since?.offset ?? 0)
    else this.#send({ type: 'subscribed', sid, channel })
    if (presence) this._setRoster(channel, this.#rosters.get(channel) ?? [])
  }

  #answerReach(): void {
    if (!this.#reach || !this.#rowsAreCurrent) return
    const lists = [...this.#subscriptions.keys()].map((sid) => [sid, { offset: 0, epoch: 'test' }])
    this.#send({ type: 'reached', id: this.#reach, lists: Object.fromEntries(lists) })
    this.#reach = undefined
  }

  #answerQuery({ sid, input }: Command, query: string): void {
    const { rows, status, code } = { ...this.#queries.get(query), ...this.#queries.get(keyOf(query, input)) }
    if (status === 'refused') {
      this.#subscriptions.delete(sid)
      this.#send({ type: 'refused', re: 'subscribe', sid, code })
    } else if (rows) {
      const shape = this.#shapeOf(query, input)
      const subscribed = { type: 'subscribed', sid, qid: sid, shape }
      const list = { version: this.#events, epoch: 'test', key: shape?.key ?? ['id'], rows, sum: '' }
      this.#send(subscribed)
      this.#send({ ...list, type: 'snapshot', qid: sid, sum: digest(fromSnapshot(list, undefined)) })
      // The client is stale while it waits for a snapshot.
      if (status === 'stale') this.#send(subscribed)
    }
  }
}
