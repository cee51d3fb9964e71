// The database and the clients of the tests of documents.
import { execFileSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { HocuspocusProvider, HocuspocusProviderWebsocket } from '@hocuspocus/provider'
import { inject, onTestFinished } from 'vitest'
import WebSocket from 'ws'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'
import { SECRET, sign } from './jwt.js'
import { startPostgres } from './postgres.js'

export const KEY = 'admin-key-0123456789abcdef'

// Each provider listens for the end of the process.
process.setMaxListeners(0)

export interface Database {
  readonly url: string
  /** Returns the lines of the output. */
  sql(text: string): string[]
  /** Creates a page on which ann and bob write and eve reads, and returns its id. */
  page(): number
  insert(page: number, update: Uint8Array): void
  rows(page: number): Uint8Array[]
  /** The document that a backend builds from the table. */
  rebuild(page: number, table?: string): Y.Doc
  stop(): Promise<void>
}

export async function startDatabase(engine: 'PostgreSQL' | 'SQLite'): Promise<Database> {
  const postgres = engine === 'PostgreSQL' ? await startPostgres() : undefined
  if (engine === 'PostgreSQL' && !postgres) throw new Error('PostgreSQL is not installed')
  const file = join(mkdtempSync(join(inject('folder'), 'documents-')), 'app.db')
  const [program, ...args]: [string, ...string[]] = postgres
    ? ['psql', '-XqAt', '-v', 'ON_ERROR_STOP=1', postgres.url]
    : ['sqlite3', '-bail', '-cmd', '.timeout 5000', '-cmd', 'PRAGMA foreign_keys = ON', file]
  const sql = (input: string) =>
    execFileSync(program, args, { input, encoding: 'utf8', stdio: 'pipe', maxBuffer: 2 ** 28 })
      .split('\n')
      .filter(Boolean)
  const [key, binary, time] = postgres
    ? ['bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY', 'bytea', 'timestamptz']
    : ['INTEGER PRIMARY KEY', 'BLOB', 'DATETIME']
  sql(`CREATE TABLE pages (id bigint PRIMARY KEY, edited_at ${time});
    CREATE TABLE members (page_id bigint, user_id text, role text NOT NULL, PRIMARY KEY (page_id, user_id));
    CREATE TABLE page_updates (id ${key}, page_id bigint NOT NULL REFERENCES pages ON DELETE CASCADE, data ${binary} NOT NULL);
    CREATE INDEX page_updates_page ON page_updates (page_id, id);`)
  let pages = 0
  const rows = (page: number, table = 'page_updates') =>
    sql(`SELECT ${postgres ? "encode(data, 'hex')" : 'hex(data)'} FROM ${table} WHERE page_id = ${page}`).map(
      (hex) => new Uint8Array(Buffer.from(hex, 'hex')),
    )
  return {
    url: postgres?.url ?? `sqlite:${file}`,
    sql,
    rows,
    page() {
      pages++
      sql(`INSERT INTO pages (id) VALUES (${pages});
        INSERT INTO members VALUES (${pages}, 'ann', 'editor'), (${pages}, 'bob', 'editor'), (${pages}, 'eve', 'reader')`)
      return pages
    },
    insert(page, update) {
      const hex = Buffer.from(update).toString('hex')
      sql(`INSERT INTO page_updates (page_id, data) VALUES (${page}, ${postgres ? `'\\x${hex}'` : `x'${hex}'`})`)
    },
    rebuild(page, table) {
      const doc = new Y.Doc()
      Y.applyUpdate(doc, Y.mergeUpdates(rows(page, table)))
      return doc
    },
    stop: async () => postgres?.stop(),
  }
}

/** Its two patterns share a table, which only `serve` accepts. */
export function configuration(database: Database, more = ''): string {
  return `
database: ${database.url}
auth: {jwt: {secret: ${SECRET}}}
backend_keys: [{name: ops, key: ${KEY}, role: admin}]
entities:
  - {name: page, from: pages, visible: id IN (SELECT page_id FROM members WHERE user_id = $actor.id)}
documents:
  - pattern: page.{id}
    guard: authenticated
    row: &row
      entity: page
      write: id IN (SELECT page_id FROM members WHERE user_id = $actor.id AND role = 'editor')
    updates: page_updates
    touch: edited_at
  - {pattern: 'small.{id}', guard: authenticated, row: *row, updates: page_updates, max_bytes: 2KiB}
${more.includes('cluster:') ? '' : 'streams: {objects: memory}'}
${more}`
}

export const textOf = (doc: Y.Doc) => doc.getText('text').toString()
const socketUrl = (server: string, path: string) => `${server.replace('http', 'ws')}/v1/${path}`

export interface Client<Provider> {
  readonly doc: Y.Doc
  readonly text: Y.Text
  readonly provider: Provider
  /** The codes with which its sockets were closed. */
  readonly closes: number[]
}

/** A socket class that sends a cookie, as a browser would. */
function socketWith(cookie: string | undefined): typeof WebSocket {
  if (!cookie) return WebSocket
  return class extends WebSocket {
    constructor(url: string, protocols?: string[]) {
      super(url, protocols, { headers: { cookie: cookie as string } })
    }
  } as typeof WebSocket
}

interface Login {
  readonly user?: string
  readonly token?: () => string
  readonly cookie?: string
}

/** Connects @hocuspocus/provider until the test ends. It reconnects faster than by default. */
export function hocuspocus(server: string, name: string, { user, token, cookie }: Login) {
  const doc = new Y.Doc()
  const closes: number[] = []
  const denials: string[] = []
  const websocketProvider = new HocuspocusProviderWebsocket({
    url: socketUrl(server, 'hocuspocus'),
    WebSocketPolyfill: socketWith(cookie),
    delay: 100,
    minDelay: 100,
    maxDelay: 500,
    onClose: ({ event }) => closes.push(event.code),
  })
  const provider = new HocuspocusProvider({
    websocketProvider,
    name,
    document: doc,
    token: token ?? (user ? sign({ sub: user }) : null),
    onAuthenticationFailed: ({ reason }) => denials.push(reason),
  })
  provider.attach()
  onTestFinished(() => {
    provider.destroy()
    websocketProvider.destroy()
  })
  return { doc, text: doc.getText('text'), provider, closes, denials, websocketProvider }
}

/** Connects y-websocket until the test ends. */
export function yWebsocket(server: string, name: string, { user, token, cookie }: Login): Client<WebsocketProvider> {
  const doc = new Y.Doc()
  const closes: number[] = []
  const provider = new WebsocketProvider(socketUrl(server, 'yjs'), name, doc, {
    WebSocketPolyfill: socketWith(cookie) as unknown as typeof globalThis.WebSocket,
    protocols: cookie ? [] : ['tidewire.yjs', `tidewire.token.${token?.() ?? sign({ sub: user })}`],
    // Otherwise the clients in this process would hear each other without the server.
    disableBc: true,
  })
  provider.on('connection-close', (event) => event && closes.push(event.code))
  onTestFinished(() => {
    provider.destroy()
    doc.destroy()
  })
  return { doc, text: doc.getText('text'), provider, closes }
}
