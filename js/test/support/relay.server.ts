import type { FakeSocket, Reply, Sent } from './fake.js'
import { FakeSocket as Socket } from './fake.js'
import { partsOf, Table } from './table.js'

interface Entry {
  readonly offset: number
  readonly id: string
  readonly data: unknown
  readonly from: string
}

interface Connection {
  readonly socket: FakeSocket
  read: number
  session: string
  open: boolean
  readonly channels: Map<string, string>
  readonly queries: Map<string, string>
  readonly observed: Set<string>
  /** The ticket of each sid. */
  readonly tickets: Map<string, string>
}

/**
 * A server with logs and live queries for any number of connections: sections 7 and 8 of the
 * protocol. What it says arrives after a while, in order.
 */
export class ManyServer {
  readonly sockets: Socket[] = []
  readonly WebSocket: typeof WebSocket
  readonly logs = new Map<string, Entry[]>()
  readonly tables = new Map<string, Table>()
  /** The members of each channel. */
  readonly rosters = new Map<string, { version: number; readonly members: string[] }>()
  readonly #connections: Connection[] = []
  readonly #once = new Map<string, number>()
  readonly #delay: () => number
  /** How long a grant lasts. */
  expiresInMs: number | undefined
  /** A channel whose guard never answers. */
  ignored: string | undefined
  /** More subscriptions are refused. */
  limit = 1000
  /** A longer snapshot is sent in parts of this many characters. */
  partSize = 200
  /** Replaces the response to a live query's subscribe, unless it returns undefined. */
  script: ((table: Table, subscribe: Sent) => readonly Reply[] | undefined) | undefined

  constructor(delay: () => number) {
    this.#delay = delay
    const server = this
    this.WebSocket = class extends Socket {
      readyState = 0
      constructor(url: string, protocols: string[]) {
        super(url, protocols)
        server.#accept(this)
      }
      override send(text: string): void {
        super.send(text)
        server.#later(() => server.#read(this))
      }
      override close(code?: number, reason?: string): void {
        super.close(code, reason)
        this.readyState = 3
        server.#drop(this)
      }
    } as never
  }

  get open(): number {
    return this.#connections.filter(({ open }) => open).length
  }

  /** All connections end. */
  cut(code = 1006): void {
    for (const connection of this.#connections) {
      if (!connection.open) continue
      connection.open = false
      ;(connection.socket as unknown as { readyState: number }).readyState = 3
      connection.socket.end(code)
    }
  }

  append(channel: string, data: unknown, id = `s${Math.random()}`, from = 'backend'): number {
    const log = this.#log(channel)
    const entry = { offset: log.length + 1, id, data, from }
    log.push(entry)
    for (const connection of this.#connections) if (connection.channels.has(channel)) this.#say(connection, this.#message(channel, entry))
    return entry.offset
  }

  /** Somebody else joins the roster of a channel. */
  enter(channel: string, id: string, session = `s-${id}`): void {
    const roster = this.#roster(channel)
    roster.members.push(id)
    const diff = { type: 'presence', channel, version: ++roster.version, total: roster.members.length, joins: [{ id, sessions: [session] }] }
    for (const connection of this.#connections) if (connection.observed.has(channel)) this.#say(connection, diff)
  }

  /** Changes a list: a commit for all who follow it. */
  commit(query: string, change: (table: Table) => Parameters<Table['commit']>): void {
    const table = this.#table(query)
    const patch = table.commit(...change(table))
    for (const connection of this.#connections) if ([...connection.queries.values()].includes(query)) this.#say(connection, patch)
  }

  /** The tickets that each open connection waits for. */
  get tickets(): string[][] {
    return this.#connections.filter(({ open }) => open).map(({ tickets }) => [...tickets.values()])
  }

  /** Signals the subscriptions to a ticket, which ends them. */
  signal(ticket: string): void {
    for (const connection of this.#connections) {
      for (const [sid] of [...connection.tickets].filter(([, other]) => other === ticket)) {
        connection.tickets.delete(sid)
        this.#say(connection, { type: 'changed', sid, at: 'at' })
      }
    }
  }

  /** Says that the subscriptions to a ticket wait for their turn. */
  queue(ticket: string): void {
    for (const connection of this.#connections) {
      for (const [sid, other] of connection.tickets) if (other === ticket) this.#say(connection, { type: 'queued', for: sid })
    }
  }

  #wait(connection: Connection, sid: string, ticket: string): void {
    if (connection.tickets.size < this.limit) connection.tickets.set(sid, ticket)
    else this.#say(connection, { type: 'refused', re: 'subscribe', sid, code: 'SUBSCRIPTION_LIMIT' })
  }

  #log(channel: string): Entry[] {
    let log = this.logs.get(channel)
    if (!log) this.logs.set(channel, (log = []))
    return log
  }

  #roster(channel: string) {
    let roster = this.rosters.get(channel)
    if (!roster) this.rosters.set(channel, (roster = { version: 1, members: [] }))
    return roster
  }

  #table(query: string): Table {
    let table = this.tables.get(query)
    if (!table) {
      this.tables.set(query, (table = new Table()))
      table.qid = `q-${query}`
    }
    return table
  }

  #message(channel: string, { offset, id, data, from }: Entry): Reply {
    return { type: 'message', channel, id, data, offset, from: { session: from } }
  }

  #accept(socket: Socket): void {
    this.sockets.push(socket)
    this.#connections.push({ socket, read: 0, session: '', open: true, channels: new Map(), queries: new Map(), observed: new Set(), tickets: new Map() })
    this.#later(() => {
      if (!this.#of(socket)?.open) return
      ;(socket as unknown as { readyState: number }).readyState = 1
      socket.open()
    })
  }

  #of(socket: Socket): Connection | undefined {
    return this.#connections.find((one) => one.socket === socket)
  }

  #drop(socket: Socket): void {
    const connection = this.#of(socket)
    if (connection) connection.open = false
  }

  #due = 0

  #later(what: () => void): void {
    // In the order in which it was said.
    this.#due = Math.max(this.#due, Date.now() + this.#delay())
    setTimeout(what, this.#due - Date.now())
  }

  #say(connection: Connection, frame: Reply): void {
    if (connection.open) this.#later(() => connection.open && connection.socket.reply(frame))
  }

  #read(socket: Socket): void {
    const connection = this.#of(socket)
    if (!connection?.open) return
    for (const frame of socket.sent.slice(connection.read)) {
      connection.read++
      this.#take(connection, frame)
    }
  }

  #take(connection: Connection, frame: Sent): void {
    const { sid, channel, query, id } = frame as unknown as { sid: string; channel: string; query: string; id: string }
    switch (frame.type) {
      case 'hello':
        connection.session = `s-${frame['client']}`
        this.#say(connection, { type: 'welcome', spare: true, tickets: true, protocol: 1, connection: 'c', session: connection.session, actor: 'ann', heartbeatMs: 15_000, ...(this.expiresInMs && { expiresInMs: this.expiresInMs }), limits: { channels: this.limit } })
        return
      case 'subscribe':
        if (query) this.#follow(connection, frame)
        else if (frame['ticket']) this.#wait(connection, sid, frame['ticket'] as string)
        else if (channel !== this.ignored) this.#subscribe(connection, frame)
        return
      case 'reach': {
        const tables = [...new Set(connection.queries.values())].map((name) => this.#table(name))
        this.#say(connection, { type: 'reached', id, lists: Object.fromEntries(tables.map(({ qid, version, epoch }) => [qid, { offset: version, epoch }])) })
        return
      }
      case 'auth':
        this.#say(connection, { type: 'authenticated', ...(this.expiresInMs && { expiresInMs: this.expiresInMs }) })
        return
      case 'unsubscribe':
        for (const [name, other] of connection.channels) if (other === sid) connection.channels.delete(name)
        connection.queries.delete(sid)
        connection.tickets.delete(sid)
        this.#say(connection, { type: 'unsubscribed', sid })
        return
      case 'publish': {
        const from = frame['tab'] ? `${connection.session}.${frame['tab']}` : connection.session
        const key = `${from} ${id}`
        let offset = this.#once.get(key)
        if (offset === undefined) this.#once.set(key, (offset = this.append(channel, frame['data'], id, from)))
        this.#say(connection, { type: 'published', id, tab: frame['tab'], channel, offset, epoch: 'e' })
      }
    }
  }

  #subscribe(connection: Connection, { sid, channel, since, presence }: Sent): void {
    const name = channel as string
    if (connection.channels.size >= this.limit && !connection.channels.has(name)) {
      this.#say(connection, { type: 'refused', re: 'subscribe', sid, channel, code: 'SUBSCRIPTION_LIMIT' })
      return
    }
    connection.channels.set(name, sid as string)
    const log = this.#log(name)
    const { last, offset } = (since ?? {}) as { last?: number; offset?: number }
    const at = last !== undefined ? Math.max(0, log.length - last) : (offset ?? log.length)
    this.#say(connection, { type: 'subscribed', sid, channel, offset: at, epoch: 'e', ...(offset !== undefined && { recovered: true }) })
    if (since) for (const entry of log.slice(at)) this.#say(connection, this.#message(name, entry))
    if (!presence || (connection.observed.has(name) && !(presence as { resync?: boolean }).resync)) return
    connection.observed.add(name)
    const { version, members } = this.#roster(name)
    this.#say(connection, { type: 'presence', channel, version, total: members.length, snapshot: members.map((id) => ({ id, sessions: [`s-${id}`] })) })
  }

  #follow(connection: Connection, subscribe: Sent): void {
    const { sid, query, since, shape, parts } = subscribe
    connection.queries.set(sid as string, query as string)
    const table = this.#table(query as string)
    const scripted = this.script?.(table, subscribe)
    if (scripted) {
      for (const frame of scripted) this.#say(connection, frame)
      return
    }
    const recovered = (since as { epoch?: string; offset?: number } | undefined)?.epoch === table.epoch && (since as { offset: number }).offset === table.version
    const known = shape ? { shape: { of: 'card', key: ['id'], columns: ['id', 'n'], params: {} } } : {}
    this.#say(connection, { type: 'subscribed', sid, qid: table.qid, ...known, ...(recovered ? { recovered, offset: table.version, epoch: table.epoch } : since !== undefined && { recovered }) })
    if (recovered) return
    const pieces = partsOf(table.snapshot, this.partSize)
    for (const frame of parts && pieces.length > 1 ? pieces : [table.snapshot]) this.#say(connection, frame)
  }
}
