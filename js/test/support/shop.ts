import { onTestFinished, vi } from 'vitest'
import { defineMutation, type Writing } from '../../src/index.js'
import { type Columns, local } from '../../src/local/index.js'
import { type FakeSocket, problemResponse, World } from './fake.js'
import { sumOf } from './table.js'
import { stubLocalStorage } from './web-storage.js'

const line = { of: 'line', key: ['ord', 'item'] }
export const addOrder = defineMutation<Columns, Columns>('addOrder', {
  write: { of: 'order', key: ['id'], insert: { note: '$note' } },
})
export const addLine = defineMutation('addLine', {
  write: { ...line, insert: { ord: '$ord', item: '$item', note: '$note' } },
})
export const editLine = defineMutation('editLine', {
  conflict: 'server-wins',
  write: { ...line, update: { note: '$note', tag: '$tag', at: '$now.ms' } },
})
const tally = { of: 'tally', key: ['id'] }
/** Adds to the tally with a name, which is unique, and creates it if there is none. */
export const count = defineMutation<Columns>('count', {
  merge: 'last',
  steps: [{ ...tally, insert: { name: '$name', n: '$by' }, where: { name: '$name' }, increment: { n: '$by' } }],
})
/** Creates an order with its lines, and counts each line in tally 0. */
export const placeOrder = defineMutation<Columns>('placeOrder', {
  steps: [
    { of: 'order', key: ['id'], name: 'order', insert: { note: '$note' } },
    { ...line, each: 'items', insert: { ord: '$step.order.id', item: '$item.name', note: '$note' } },
    { ...tally, each: 'items', where: { id: 0 }, increment: { n: 1 } },
  ],
})
export const broken = defineMutation('broken')

const shapes = {
  orders: { of: 'order', key: ['id'], columns: ['id', 'note'], params: {} },
  lines: { ...line, columns: ['ord', 'item', 'note', 'tag', 'at'], params: {} },
  tallies: { ...tally, columns: ['id', 'name', 'n'], params: {} },
}
type Table = keyof typeof shapes
type Row = Record<string, unknown>
type Call = { key: string; name: string; input: Row; before?: Row; rebase?: { from: Record<string, number> } }
type Reply = {
  error?: { status: number; code: string; record?: object; step?: number; item?: number }
  result?: null
  records?: Row[]
}

export const tokenOf = (org: number, sub = 'ann') => `x.${btoa(JSON.stringify({ sub, org, jti: Math.random() }))}.x`
const claimsOf = (token = '') =>
  JSON.parse(atob(decodeURIComponent(token.split('.').at(-2) ?? ''))) as { sub: string; org: number }

/** How a write's promise has ended so far: `pending`, `saved` or an error code. */
export function track(writing: Writing) {
  const tracked = { writing, outcome: 'pending' }
  writing.accepted
    .then(
      () => 'saved',
      ({ code }) => code,
    )
    .then((outcome) => Object.assign(tracked, { outcome }))
  return tracked
}

/**
 * A server with orders and lines for two tenants, and a device with pages. It trusts the token
 * alone and compares all of `before`, so every guarantee under test is the client's.
 */
export class Shop {
  readonly applied: { org: number; note: unknown }[] = []
  /** The note that each edit replaced, by the edit's own. */
  readonly replaced = new Map<unknown, unknown>()
  readonly calls: Call[] = []
  online = true
  /** Whether live queries are held back. */
  lagging = false
  /** Whether it supports `rebase`, as newer servers do. */
  canRebase = true
  /** Whether it knows identities, as servers after a rollback may not. */
  latency = () => 10
  loseResponse = () => false
  /** Responds in place of the server. */
  intercept: (body: string) => Response | undefined = () => undefined
  readonly #tenants = [0, 1].map(
    (): Record<Table, Row[]> => ({
      orders: [],
      lines: [{ ord: 0, item: 'a', note: '', tag: '', at: 0 }],
      tallies: [{ id: 0, name: 'lines', n: 0 }],
    }),
  )
  readonly #replies = new Map<string, Reply>()
  readonly #sessions = new WeakMap<FakeSocket, { read: number; sums: Map<Table, string> }>()
  #storage = new Map<string, string>()
  #worlds: World[] = []
  #serial = 0

  constructor() {
    stubLocalStorage({})
    vi.stubGlobal('fetch', this.#fetch)
    onTestFinished(() => void vi.unstubAllGlobals())
  }

  rows(org: number, table: Table): Row[] {
    return this.#tenants[org]?.[table] ?? []
  }

  /** Opens a page that shows all tables. */
  open(withLocal: boolean, token = () => tokenOf(0)) {
    const world = new World({
      token,
      heartbeatMs: 1e9,
      local: withLocal ? local({ persist: true, storage: this.#storage }) : undefined,
    })
    this.#worlds.push(world)
    const { client } = world
    for (const table of Object.keys(shapes)) client.query(table).subscribe(() => {})
    const rows = (table: Table) => client.query(table).getSnapshot().rows
    return {
      world,
      client,
      rows,
      notes: (table: Table) => rows(table).map((row) => row.note),
      outbox: () => local.outbox(client).getSnapshot(),
    }
  }

  /** Ends all pages without warning. Storage survives. */
  crash(): void {
    this.#storage = new Map(this.#storage)
    this.#worlds = []
    vi.clearAllTimers()
  }

  /** Deletes the stored query results. */
  evict(): void {
    for (const key of this.#storage.keys()) if (key.includes(' lists ')) this.#storage.delete(key)
  }

  /** Lets time pass, serving sockets meanwhile. */
  async run(ms = 500, steps = 10): Promise<void> {
    for (let i = 0; i < steps; i++) {
      await vi.advanceTimersByTimeAsync(ms / steps)
      for (const { sockets } of this.#worlds) for (const socket of sockets.slice(-1)) this.#serve(socket)
    }
  }

  #serve(socket: FakeSocket): void {
    if (!this.online) {
      socket.end(1006)
      return
    }
    const { sub, org } = claimsOf(socket.protocols[1])
    const session = this.#sessions.get(socket) ?? { read: 0, sums: new Map<Table, string>() }
    if (!this.#sessions.has(socket)) {
      this.#sessions.set(socket, session)
      socket.open()
      socket.welcome({ actor: sub, identity: `org:${org}` })
    }
    if (this.lagging) return
    const frames = socket.sent.slice(session.read)
    session.read += frames.length
    for (const { sid, query } of frames.filter((frame) => frame.query)) {
      socket.reply({ type: 'subscribed', sid, qid: query, shape: shapes[query as Table] })
      session.sums.set(query as Table, '')
    }
    for (const [qid, before] of session.sums) {
      const rows = this.rows(org, qid)
      const sum = sumOf(rows)
      session.sums.set(qid, sum)
      if (sum !== before)
        socket.reply({ type: 'snapshot', qid, version: 1, epoch: 'e', key: shapes[qid].key, rows, sum })
    }
    const at = { offset: 1, epoch: 'e' }
    for (const { type, id } of frames)
      if (type === 'reach') socket.reply({ type: 'reached', id, lists: { orders: at, lines: at, tallies: at } })
  }

  readonly #fetch = async (url: string, { headers, body }: { headers: Record<string, string>; body: string }) => {
    const travel = () => new Promise((resolve) => setTimeout(resolve, this.latency()))
    await travel()
    if (!this.online) throw new TypeError('Failed to fetch')
    const { mutations, ...single } = JSON.parse(body)
    const calls: Call[] = mutations ?? [
      { ...single, key: headers['Idempotency-Key'], name: new URL(url).pathname.split('/').at(-1) },
    ]
    this.calls.push(...calls)
    const intercepted = this.intercept(body)
    if (intercepted) return intercepted
    const results: Reply[] = []
    for (const call of calls) {
      if (call.rebase) {
        const values = Object.entries(call.rebase.from).map(([column, index]) => [
          column,
          (results[index]?.records?.[0]?.row as Row | undefined)?.[column],
        ])
        if (results.some(({ error }) => error) || values.some(([, value]) => value === undefined)) break
        call.before = { ...call.before, ...Object.fromEntries(values) }
      }
      const reply =
        this.#replies.get(call.key) ?? structuredClone(this.#apply(claimsOf(headers.Authorization).org, call))
      results.push(reply)
      if (reply.error?.status === 500) break
      if (reply.error?.code === 'CONFLICT') continue
      this.#replies.set(call.key, { ...reply, records: (reply.records ?? []).map(({ of, id }) => ({ of, id })) })
    }
    await travel()
    if (this.loseResponse()) throw new TypeError('Failed to fetch')
    const [first] = results
    if (mutations) return Response.json({ results, ...(this.canRebase && { canRebase: true }) })
    if (first?.error) return problemResponse(first.error.status, first.error)
    return Response.json({ result: null, now: Date.now(), ...first })
  }

  /** Adds to a tally, as this device or another one does. */
  count(org: number, name: unknown, by: unknown): Row {
    const tallies = this.rows(org, 'tallies')
    if (!tallies.some((row) => row.name === name)) tallies.push({ id: ++this.#serial, name, n: 0 })
    const row = tallies.find((row) => row.name === name) ?? {}
    row.n = Number(row.n) + Number(by)
    return { of: 'tally', id: row.id, row: { ...row } }
  }

  #placeOrder(org: number, note: unknown, items: Row[]): Reply {
    const item = items.findIndex(({ name }) => !name)
    if (item >= 0) return { error: { status: 422, code: 'MUTATION_REFUSED', step: 1, item } }
    const order = { id: ++this.#serial, note }
    const lines = items.map(({ name }) => ({ ord: order.id, item: name, note }))
    this.rows(org, 'orders').push(order)
    this.rows(org, 'lines').push(...lines)
    const records = [
      { of: 'order', id: order.id, row: order },
      ...lines.map((row) => ({ of: 'line', id: [row.ord, row.item], row })),
      ...lines.map(() => this.count(org, 'lines', 1)),
    ]
    return { result: null, records }
  }

  #apply(org: number, { name, input, before = {} }: Call): Reply {
    if (name === 'broken') return { error: { status: 500, code: 'INTERNAL' } }
    if (name === 'count') return { result: null, records: [this.count(org, input.name, input.by)] }
    if (name === 'placeOrder') return this.#placeOrder(org, input.note, input.items as Row[])
    let record: Row
    if (name === 'addOrder') {
      const row = { id: ++this.#serial, ...input }
      this.rows(org, 'orders').push(row)
      record = { of: 'order', id: row.id, row }
    } else {
      if (name === 'addLine') this.rows(org, 'lines').push({ ...input })
      const row = this.rows(org, 'lines').find(({ ord, item }) => ord === input.ord && item === input.item)
      if (!row) return { error: { status: 404, code: 'RECORD_GONE' } }
      record = { of: 'line', id: [row.ord, row.item], row }
      if (Object.keys(before).some((column) => row[column] !== before[column]))
        return { error: { status: 409, code: 'CONFLICT', record } }
      this.replaced.set(input.note, row.note)
      Object.assign(row, input, { at: Date.now() })
    }
    this.applied.push({ org, note: input.note })
    return { result: null, records: [record] }
  }
}
