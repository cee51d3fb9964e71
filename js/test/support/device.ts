import { onTestFinished, vi } from 'vitest'
import { type ClientOptions, createClient, defineMutation, defineQuery, type QueryRef } from '../../src/index.js'
import { type LocalOptions, local, type OutboxStorage } from '../../src/local/index.js'
import type { Shape } from '../../src/protocol/frames.js'
import { type FakeSocket, settle, World } from './fake.js'
import { sumOf } from './table.js'
import { stubLocalStorage } from './web-storage.js'

export type Issue = { id: number; project: number; state: number; version: number }
export type Filter = Partial<Issue> & { limit?: number }
type Call = { key: string; name: string; input: Record<string, unknown> }
type Reply = { result?: null; error?: { status: number; code: string } }

/** The issues whose columns equal the input's, by id. */
export const issues = defineQuery<Filter, Issue>('issues')
export const issue = defineQuery<{ id: number }, Issue>('issue', { shape: shapeOf({ id: 0 }) })
export const editIssue = defineMutation<Partial<Issue>>('editIssue', {
  write: { of: 'issue', key: ['id'], update: { state: '$state', version: '$version' } },
})

export function shapeOf({ limit, ...params }: Filter): Shape {
  const engine = 'sqlite'
  const int = { type: 'int' }
  const args = Object.keys(params).map((column) => ({ op: '=', column, param: column }))
  const columns = Object.fromEntries(args.map(({ column }) => [column, int]))
  return {
    of: 'issue',
    key: ['id'],
    columns: ['id', 'project', 'state', 'version'],
    where: { engine, columns, where: { op: 'and', args } },
    order: { engine, columns: [{ name: 'id', ...int }], keys: [{ column: 'id', nulls: 'first' }] },
    params,
    ...(limit && { limit }),
  }
}

interface Subscription {
  readonly input: Filter
  sum?: string
}

/**
 * Returns to real timers when the clients have finished what a test has begun. An outbox that set a
 * real timer would wake up in a later test, and send its writes to that test's server.
 */
export async function endFakeTimers(): Promise<void> {
  if (vi.isFakeTimers()) await settle()
  vi.useRealTimers()
}

/** A page of a {@link Device}. */
export class Tab {
  readonly world: World
  /** `silent` drops packets without closing. */
  network: 'up' | 'down' | 'silent' = 'up'
  storageFails = false
  /** What the server has for the newest socket, by sid. */
  readonly subscriptions = new Map<unknown, Subscription>()
  readonly #document = Object.assign(new EventTarget(), { visibilityState: 'visible' })

  constructor(texts: Map<string, string>, options: LocalOptions, client: Partial<ClientOptions>, code: Code) {
    const use = () => {
      if (this.storageFails) throw new Error('storage fails')
      return texts
    }
    const storage: OutboxStorage = {
      get: (key) => use().get(key),
      set: (key, text) => use().set(key, text),
      delete: (key) => use().delete(key),
      keys: () => use().keys(),
    }
    vi.stubGlobal('document', this.#document)
    const option = code.local({ persist: true, storage, ...options })
    this.world = new World({ token: () => 'ann', local: option, ...client }, code.createClient)
  }

  get client() {
    return this.world.client
  }

  watch(ref: QueryRef<Issue>) {
    const query = this.client.query(ref)
    return { stop: query.subscribe(() => {}), state: query.getSnapshot, rows: () => query.getSnapshot().rows }
  }

  /** Ends the page. One that is `hurried` gets no further response from its storage. */
  async close(hurried = false): Promise<void> {
    this.storageFails ||= hurried
    this.#document.visibilityState = 'hidden'
    this.#document.dispatchEvent(new Event('visibilitychange'))
    await settle()
    this.storageFails = true
    this.network = 'silent'
    this.client.close()
    await settle()
  }
}

type Code = { readonly createClient: typeof createClient; readonly local: typeof local }

/** One user's browser, and a server with twelve issues in two projects. It needs fake timers. */
export class Device {
  readonly texts = new Map<string, string>()
  readonly localStorage: Record<string, string> = {}
  readonly rows = new Map<number, Issue>()
  /** The projects for which a guard rejects the user. */
  readonly forbidden = new Set<unknown>()
  readonly applied: Call[] = []
  welcome = {}
  /** What a lookup finds, by idempotency key. */
  readonly found = new Map<string, object | null>()
  lookups: 'answered' | 'ignored' | 'refused' = 'answered'
  /** The code with which the server rejects a write, if it does. */
  rejects: (call: Call) => string | undefined = () => undefined
  losesResponse = () => false
  /** So many requests get no response. */
  deadConnections = 0
  readonly #tabs: Tab[] = []
  readonly #read = new WeakMap<FakeSocket, number>()
  readonly #replies = new Map<string, { input: string; reply: Reply }>()

  constructor() {
    for (let id = 0; id < 12; id++) this.rows.set(id, { id, project: id % 2, state: 0, version: 0 })
    stubLocalStorage(this.localStorage)
    vi.stubGlobal('addEventListener', () => {})
    vi.stubGlobal('fetch', this.#fetch)
    onTestFinished(() => {
      // An open client would hear a later test's sign-out, in real time, and use its globals.
      for (const { client } of this.#tabs) client.close()
      vi.unstubAllGlobals()
    })
  }

  open(options: LocalOptions = {}, client: Partial<ClientOptions> = {}, code: Code = { createClient, local }): Tab {
    const tab = new Tab(this.texts, options, client, code)
    this.#tabs.push(tab)
    return tab
  }

  openOffline(options?: LocalOptions, client?: Partial<ClientOptions>): Tab {
    return Object.assign(this.open(options, client), { network: 'down' })
  }

  update(id: number, change: Partial<Issue>): void {
    const row = this.rows.get(id)
    if (row) this.rows.set(id, { ...row, ...change })
  }

  /** Lets time pass, serving sockets meanwhile. */
  async run(ms = 200): Promise<void> {
    const steps = Math.max(4, ms / 500)
    for (let i = 0; i < steps; i++) {
      await vi.advanceTimersByTimeAsync(ms / steps)
      for (const tab of this.#tabs.filter(({ network, world }) => network !== 'silent' && world.sockets.length)) {
        if (tab.network === 'down') tab.world.socket.end(1006)
        else this.#serve(tab, tab.world.socket)
        await settle()
      }
    }
  }

  #serve({ subscriptions }: Tab, socket: FakeSocket): void {
    if (!this.#read.has(socket)) {
      subscriptions.clear()
      socket.open()
    }
    const frames = socket.sent.slice(this.#read.get(socket))
    this.#read.set(socket, socket.sent.length)
    for (const { type, sid, input } of frames) {
      if (type === 'hello') socket.welcome({ actor: 'ann', ...this.welcome })
      if (type === 'subscribe') subscriptions.set(sid, { input: input as Filter })
      if (type !== 'unsubscribe') continue
      subscriptions.delete(sid)
      socket.reply({ type: 'unsubscribed', sid })
    }
    for (const [sid, subscription] of subscriptions) {
      if (this.forbidden.has(subscription.input.project)) {
        subscriptions.delete(sid)
        socket.reply({ type: 'unsubscribed', sid, code: 'TOPIC_FORBIDDEN' })
      } else this.#push(socket, sid, subscription)
    }
    const lists = Object.fromEntries([...subscriptions.keys()].map((sid) => [sid, { offset: 1, epoch: 'e' }]))
    for (const { type, id } of frames) if (type === 'reach') socket.reply({ type: 'reached', id, lists })
    for (const { type, id } of frames) if (type === 'lookup') this.#lookUp(socket, id)
  }

  #lookUp(socket: FakeSocket, id: unknown): void {
    const refusal = { type: 'refused', re: 'lookup', id, code: 'DATABASE_UNAVAILABLE', retryAfterMs: 500 }
    if (this.lookups === 'answered') socket.reply({ type: 'found', id, data: Object.fromEntries(this.found) })
    if (this.lookups === 'refused') socket.reply(refusal)
  }

  #push(socket: FakeSocket, sid: unknown, subscription: Subscription): void {
    const { limit, ...filter } = subscription.input
    const matches = (row: Issue) => Object.entries(filter).every(([name, value]) => row[name as 'id'] === value)
    const rows = [...this.rows.values()].filter(matches).slice(0, limit)
    const sum = sumOf(rows)
    if (sum === subscription.sum) return
    const shape = shapeOf(subscription.input)
    if (!subscription.sum) socket.reply({ type: 'subscribed', sid, qid: sid, shape, fingerprint: 'served' })
    subscription.sum = sum
    socket.reply({ type: 'snapshot', qid: sid, version: 1, epoch: 'e', key: ['id'], rows, sum })
  }

  readonly #fetch = async (_: string, { body }: { body: string }) => {
    if (!this.#tabs.some(({ network }) => network === 'up')) throw new TypeError('Failed to fetch')
    if (this.deadConnections > 0) {
      this.deadConnections--
      return new Promise(() => {})
    }
    const results = (JSON.parse(body).mutations as Call[]).map((call) => this.#apply(call))
    if (results.length && this.losesResponse()) throw new TypeError('Failed to fetch')
    return { ok: true, status: 200, json: async () => ({ results }) }
  }

  /** Stores replies by their keys as the real server does: all but that to an invalid input. */
  #apply(call: Call): Reply {
    const input = JSON.stringify(call.input)
    const known = this.#replies.get(call.key)
    if (known) return known.input === input ? known.reply : { error: { status: 422, code: 'KEY_REUSED' } }
    const code = this.rejects(call)
    const reply = code ? { error: { status: 422, code } } : { result: null }
    if (code !== 'INPUT_INVALID') this.#replies.set(call.key, { input, reply })
    if (!code) {
      this.applied.push(call)
      this.update(call.input.id as number, call.input)
    }
    return reply
  }
}
