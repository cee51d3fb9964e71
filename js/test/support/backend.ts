import { vi } from 'vitest'
import { canonical } from '../../src/util/checksum.js'
import type { Order, Predicate } from '../../src/match/index.js'
import type { FakeSocket, Sent } from './fake.js'
import { sumOf } from './table.js'

/** A card of the tests. Its list shows those of a lane, in the order of `pos`. */
export interface Task {
  readonly id: number
  readonly org: number
  readonly pos: number
  readonly title: string
}

const types = { id: { type: 'int' }, org: { type: 'int' }, pos: { type: 'int' }, title: { type: 'text', collation: '' } }
export const order: Order = { engine: 'postgres', columns: Object.entries(types).map(([name, type]) => ({ name, ...type })), keys: [{ column: 'pos', nulls: 'last' }, { column: 'id', nulls: 'last' }] }
export const where: Predicate = { engine: 'postgres', columns: types, where: { op: '=', column: 'org', param: 'org' } }

interface Frames {
  readonly qid: string
  readonly org: number
  readonly limit: number | undefined
  version: number
  rows: readonly Task[]
  /** The subscription of the page, if it has one. */
  sid: string | undefined
}

/** A request that a page has sent. */
interface Request {
  readonly body: { readonly mutations: readonly { readonly key: string; readonly name: string; readonly input: Record<string, unknown>; readonly before?: Record<string, unknown> }[] }
  readonly headers: Readonly<Record<string, string>>
  readonly path: string
  readonly answer: (response: Response) => void
  readonly fail: (error: Error) => void
}

type Change = (rows: Map<number, Task>, input: Record<string, unknown>) => void

/**
 * A server with a table, as far as one page sees it: live queries with shapes, mutations with keys,
 * and `reach`. Nothing happens by itself. Requests wait until they are executed, answers until they
 * are delivered, and so do the frames of the feed, which is behind the database.
 */
export class Backend {
  readonly rows = new Map<number, Task>()
  readonly changes: Record<string, Change> = {}
  readonly #keys = new Map<string, unknown>()
  readonly requests: Request[] = []
  readonly answers: (() => void)[] = []
  /** Frames on their way, and marks in between. */
  feed: (() => void)[] = []
  /** What each list of the page has got, by the name and input of the query. */
  readonly delivered = new Map<string, readonly Task[]>()
  epoch = 'e.1'
  socket: FakeSocket | undefined
  /** How many writes were about something else than what was there. */
  conflicts = 0
  #seen = 0
  #lists = new Map<string, Frames>()
  #commits = 0

  constructor() {
    vi.stubGlobal('fetch', (url: string, { headers, body }: { headers: Record<string, string>; body: string }) =>
      new Promise<Response>((answer, fail) => this.requests.push({ path: new URL(url, 'http://page.test').pathname, headers, body: JSON.parse(body), answer, fail })),
    )
  }

  /** Whether nothing is on its way to or from the page's lists. */
  get quiet(): boolean {
    return !this.feed.length && (!this.socket || this.#seen === this.socket.sent.length)
  }

  result(org: number, limit?: number): Task[] {
    const all = [...this.rows.values()].filter((row) => row.org === org).sort((a, b) => a.pos - b.pos || a.id - b.id)
    return limit ? all.slice(0, limit) : all
  }

  /** Changes the table. What the lists make of it is on its way then. */
  commit(change: () => void): void {
    change()
    const commit = ++this.#commits
    let lists = 0
    for (const list of this.#lists.values()) {
      const rows = this.result(list.org, list.limit)
      if (canonical(rows) === canonical(list.rows)) continue
      list.rows = rows
      const version = ++list.version
      if (!list.sid) continue
      const { epoch } = this
      lists++
      this.feed.push(() => this.#send(list, version, epoch, rows, commit))
    }
    const { socket } = this
    if (lists) this.feed.push(() => socket?.reply({ type: 'settled', commit }))
  }

  #send({ qid, org, limit }: Frames, version: number, epoch: string, rows: readonly Task[], commit?: number): void {
    this.delivered.set(canonical({ org, ...(limit && { limit }) }), rows)
    this.socket?.reply({ type: 'snapshot', qid, version, epoch, key: ['id'], rows, sum: sumOf(rows), ...(commit && { commit }) })
  }

  /** Reads what a page has said on its socket. */
  hear(): void {
    const { socket } = this
    if (!socket) return
    for (; this.#seen < socket.sent.length; this.#seen++) this.#take(socket, socket.sent[this.#seen] as Sent)
  }

  connected(socket: FakeSocket): void {
    this.socket = socket
    this.#seen = 0
    for (const list of this.#lists.values()) list.sid = undefined
    this.feed = []
    this.hear()
  }

  #take(socket: FakeSocket, { type, sid, id, input, query }: Sent): void {
    if (type === 'subscribe' && query) {
      const { org, limit } = input as { org: number; limit?: number }
      // The same name for the same list, whoever has it.
      const qid = `q${org}-${limit}`
      const rows = this.result(org, limit)
      const list = this.#lists.get(qid) ?? { qid, org, limit, version: 10, rows, sid: undefined }
      this.#lists.set(qid, list)
      list.sid = sid as string
      const { version } = list
      const { epoch } = this
      const shape = { of: 'task', key: ['id'], columns: Object.keys(types), where, order, limit, params: { org, 'actor.team': 'red' } }
      this.feed.push(() => {
        socket.reply({ type: 'subscribed', sid, qid, shape })
        this.#send(list, version, epoch, rows)
      })
    } else if (type === 'unsubscribe') {
      for (const list of this.#lists.values()) if (list.sid === sid) list.sid = undefined
      this.feed.push(() => socket.reply({ type: 'unsubscribed', sid }))
    } else if (type === 'reach') {
      // Behind all that was committed.
      const lists = Object.fromEntries([...this.#lists.values()].filter((list) => list.sid).map(({ qid, version }) => [qid, { offset: version, epoch: this.epoch }]))
      this.feed.push(() => socket.reply({ type: 'reached', id, lists }))
    }
  }

  /**
   * Executes the oldest request. Its answer is on its way then; without one the page hears nothing.
   */
  execute({ refuse, records = true, lose }: { readonly refuse?: { readonly status: number; readonly code: string; readonly [member: string]: unknown } | undefined; readonly records?: boolean; readonly lose?: boolean } = {}): void {
    const request = this.requests.shift()
    if (!request) return
    const results = request.body.mutations.map(({ key, name, input, before: saw = {} }) => {
      const known = this.#keys.get(key) as { readonly records?: readonly { readonly of: string; readonly id: unknown }[] } | undefined
      // As they are by now, they are not this answer's to tell.
      if (known) return { ...known, repeated: true, records: known.records?.map(({ of, id }) => ({ of, id })) }
      const row = this.rows.get(input['id'] as number)
      const conflict = row && Object.entries(saw).some(([column, value]) => canonical(row[column as keyof Task]) !== canonical(value))
      if (conflict && !refuse) this.conflicts++
      const error = refuse ?? (conflict && { status: 409, code: 'CONFLICT', record: { of: 'task', id: row.id, row } })
      let answer: Record<string, unknown> = { error }
      if (!error) {
        const before = new Map(this.rows)
        this.commit(() => this.changes[name]?.(this.rows, input))
        const ids = [...new Set([...before.keys(), ...this.rows.keys()])].filter((id) => before.get(id) !== this.rows.get(id))
        answer = { result: null, now: Date.now(), ...(records && { records: ids.map((id) => ({ of: 'task', id, row: this.rows.get(id) ?? null })) }) }
      }
      if (!error || (error.status < 500 && error.code !== 'CONFLICT')) this.#keys.set(key, answer)
      return answer
    })
    this.answers.push(() => (lose ? request.fail(new TypeError('the connection is gone')) : request.answer(Response.json({ results }))))
  }
}
