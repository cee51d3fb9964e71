import type { Local } from '../local/types.js'
import { type Client, type LinkedClient, theClient } from '../client/client.js'
import type { Status } from '../subscription/lifecycle.js'
import { createStore, type Observable } from '../util/observable.js'
import type { Columns } from '../definitions/tx.js'
import type { FailedWrite, Write } from '../local/write.js'
import { canonical } from '../util/checksum.js'
import { queriesOf, type SharedQuery } from '../query/shared-query.js'
import type { ConnectionState } from '../connection/state.js'
import { explain } from './explain.js'

export interface InspectOptions {
  /** Shows what the user sees and does, too. Default false. */
  readonly values?: boolean | undefined
}

/** What a client does, as plain data. Times are milliseconds since 1970. */
export interface Inspected {
  readonly connection: InspectedConnection
  /** Those that the page has used lately. */
  readonly queries: readonly InspectedQuery[]
  /** What waits, in the order in which it is sent, and then what has failed. */
  readonly outbox: { readonly sending: boolean; readonly durable: boolean; readonly writes: readonly InspectedWrite[] }
  /** The records that the page shows otherwise than the server has them. */
  readonly records: readonly InspectedRecord[]
  /** The last 200, the newest at the end. */
  readonly events: readonly InspectedEvent[]
}

export interface InspectedConnection {
  readonly status: ConnectionState['status']
  /** Since when it has this status. */
  readonly since: number
  /** That of the error. */
  readonly code: string | undefined
  /** How it is called in the server's logs. */
  readonly name: string | undefined
  /** How many dials in a row there were. */
  readonly attempt: number | undefined
  /** When the client dials again. */
  readonly retryAt: number | undefined
  /** The server's build, if it is another than the page's. */
  readonly updateAvailable: string | undefined
  readonly values?: { readonly user: string | undefined; readonly error: string | undefined }
}

export interface InspectedQuery {
  readonly name: string
  readonly status: Status
  /** Since when it has this status. */
  readonly since: number
  /** That of the error. */
  readonly code: string | undefined
  /** How many it shows. */
  readonly rows: number
  readonly version: number | undefined
  /** How many times its rows did not have the server's checksum. */
  readonly drifts: number
  /** With `instant`: why it had no local answer when it last waited for the server. */
  readonly notInstant?: string
  readonly values?: { readonly input: unknown; readonly rows: readonly Columns[]; readonly error: string | undefined }
}

export interface InspectedWrite {
  /** That of its mutation. */
  readonly name: string
  readonly status: 'waiting' | 'sent' | 'failed'
  /** When the user did it. */
  readonly at: number
  /** How often the server has failed with it. */
  readonly tries: number
  /** That of the error. */
  readonly code: string | undefined
  readonly values?: { readonly input: unknown; readonly error: string | undefined }
}

export interface InspectedRecord {
  /** Its entity and primary key, as `card:7`. */
  readonly record: string
  /** The mutations that have changed it. */
  readonly writes: readonly string[]
  readonly values?: { readonly server: Columns | undefined; readonly shown: Columns | undefined }
}

/** Something has another status. */
export interface InspectedEvent {
  readonly at: number
  readonly what: 'connection' | 'query' | 'write'
  /** That of the query or mutation. */
  readonly name?: string
  /**
   * As above. A write is also `accepted`, when the server has done it, and then `settled`, when its
   * prediction is over.
   */
  readonly status: string
  readonly code: string | undefined
}

const EVENTS = 200

const inspectors = /* @__PURE__ */ new WeakMap<Client, ReturnType<typeof createInspector>>()

/** What a client does: the one given, or the newest that the page has made. */
export function inspect(client?: Client, { values = false }: InspectOptions = {}): Observable<Inspected> {
  const linked = theClient(client)
  let inspector = inspectors.get(linked)
  if (!inspector) inspectors.set(linked, (inspector = createInspector(linked)))
  return values ? inspector._whole : inspector._plain
}

function createInspector(client: LinkedClient) {
  const { connection, _hub: hub, _context: context } = client
  let noted = new Map<string, InspectedEvent>()
  let events: readonly InspectedEvent[] = []

  const reasons = new WeakMap<SharedQuery, string>()

  /** Returns why a query had no local answer. The reason stays once the server has answered. */
  function whyNotInstant(query: SharedQuery): string | undefined {
    const local = context.plugin as Local | undefined
    if (query._overlay?._provisional?.rows.length) reasons.delete(query)
    else if (local?.instant && query._listening && query._lacksRows && query._status === 'loading') {
      reasons.set(query, explain(query, queriesOf(client), local._store))
    }
    return reasons.get(query)
  }

  /** Looks at everything, and notes what has another status than before. */
  function look(): Inspected {
    const before = noted
    noted = new Map()
    /** Returns since when something has its status. */
    const note = (id: string, now: Omit<InspectedEvent, 'at'>): number => {
      const last = before.get(id)
      const event = last?.status === now.status && last.code === now.code ? last : { at: Date.now(), ...now }
      if (event !== last) events = [...events.slice(1 - EVENTS), event]
      noted.set(id, event)
      return event.at
    }

    const { status, connection: name, attempt, retryAt, updateAvailable, user, error } = connection.getSnapshot()
    const code = error?.code
    const since = note('', { what: 'connection', status, code })

    const queries: InspectedQuery[] = []
    for (const query of queriesOf(client)) {
      const { name, drifts, _input: input, _list: list, getSnapshot } = query
      const { status, rows, error } = getSnapshot()
      const code = error?.code
      const since = note(`query ${canonical([name, input])}`, { what: 'query', name, status, code })
      const notInstant = whyNotInstant(query)
      const values = { input, rows, error: error?.message }
      queries.push({ name, status, since, code, rows: rows.length, version: list?._version, drifts, ...(notInstant && { notInstant }), values })
    }

    const { _outbox: outbox, _shown: shown = new Map<string, never>(), _store: store } = (context.plugin as Local | undefined) ?? {}
    const { pending = [], failed = [], sending = false, durable = false } = outbox?.getSnapshot() ?? {}
    const writes = [...pending, ...failed].map((write: Write & Partial<Pick<FailedWrite, 'error'>>): InspectedWrite => {
      const { key, name, input, at, tries = 0, sentAt, error } = write
      const code = error?.code
      const status = error ? 'failed' : sentAt ? 'sent' : 'waiting'
      note(key, { what: 'write', name, status, code })
      return { name, status, at, tries, code, values: { input, error: error?.message } }
    })

    const touched = new Map<string, InspectedRecord>()
    for (const [key, { _write: { name }, _question: question, _touched: records }] of shown) {
      if (question !== undefined && !noted.has(key)) note(key, { what: 'write', name, status: 'accepted', code: undefined })
      for (const [record, { of, id }] of records) {
        const values = { server: store?._server(of, id), shown: store?._get(of, id) }
        if (!same(values.server, values.shown)) touched.set(record, { record, writes: [...(touched.get(record)?.writes ?? []), name], values })
      }
    }
    for (const [key, { what, name = '', status }] of before) {
      if (/sent|accepted/.test(status) && !noted.has(key)) events = [...events.slice(1 - EVENTS), { at: Date.now(), what, name, status: 'settled', code: undefined }]
    }

    return {
      connection: { status, since, code, name, attempt, retryAt, updateAvailable, values: { user, error: error?.message } },
      queries,
      outbox: { sending, durable, writes },
      records: [...touched.values()],
      events,
    }
  }

  const whole = createStore(look())
  const plain = createStore(without(whole.getSnapshot()))

  function changed(): void {
    const now = look()
    if (!same(whole.getSnapshot(), now)) whole._set(now)
    // A listener may have changed something meanwhile.
    const bare = without(whole.getSnapshot())
    if (!same(plain.getSnapshot(), bare)) plain._set(bare)
  }

  // Everything but the connection changes in a batch.
  hub.onBatchEnd(changed)
  connection.subscribe(changed)

  return { _whole: whole, _plain: plain }
}

/** The same without what the user sees and does. */
function without({ connection, queries, outbox, records, events }: Inspected): Inspected {
  const bare = <T extends { readonly values?: unknown }>({ values: _, ...rest }: T) => rest
  return { connection: bare(connection), queries: queries.map(bare), outbox: { ...outbox, writes: outbox.writes.map(bare) }, records: records.map(bare), events }
}

/** Whether two plain values are the same. */
function same(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true
  if (!a || !b || typeof a !== 'object' || typeof b !== 'object') return false
  const members = Object.entries(a)
  return members.length === Object.keys(b).length && members.every(([name, member]) => name in b && same(member, (b as Columns)[name]))
}
