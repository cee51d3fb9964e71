import { TidewireError } from '../../util/error.js'
import { createdAtOf } from './order.js'
import type { ChatFileStore, ChatRow, ChatStorage, StoredChatRow } from './types.js'

type Value = string | number | null
type Result = readonly unknown[] | { readonly rows: readonly unknown[] }

/** Options of {@link sqlStorage}. */
export interface SqlStorageOptions {
  /** The table of messages, as `name` or `schema.name`. It is quoted, so its case matters. */
  readonly table: string
  /**
   * Runs one statement on the primary database, and returns its rows, or an object with `rows`.
   * Every statement returns rows. The value of `message` is JSON text.
   */
  readonly query: (text: string, values: Value[]) => Result | PromiseLike<Result>
  /** How the driver writes parameters. Default `$1`. Most drivers for SQLite need `?`. */
  readonly placeholders?: '$1' | '?' | undefined
  /** Loads only this many rows of a chat, the newest. Default: all. */
  readonly newest?: number | undefined
  /**
   * The table for files and other large parts, with the columns `chat`, `id` and `content`. The
   * first two are its primary key. Default: all parts stay in `message`.
   */
  readonly fileTable?: string | undefined
  /**
   * Says that `message` is a `json` or `jsonb` column of PostgreSQL. Without this, Postgres.js
   * stores a JSON string there in place of an object.
   */
  readonly json?: boolean | undefined
}

type Bind = (value: Value) => string
type Run = (write: (bind: Bind) => string) => Promise<readonly object[]>

/** The columns that change after a row is inserted. */
const CHANGING = ['message', 'status', 'stream', 'claim', 'version'] as const
const COLUMNS = ['id', 'chat', 'position', 'author', ...CHANGING] as const

const invalid = (cause: string) => new TidewireError('CONFIG_INVALID', { cause: `sqlStorage: ${cause}` })

const quote = (name: string) => `"${name.replaceAll('"', '""')}"`

const quoteTable = (name: string) => name.split('.').map(quote).join('.')

function sqlFileStore(table: string, run: Run): ChatFileStore {
  return {
    put: (chat, id, content) =>
      run((bind) => {
        const values = [chat, id, content].map(bind).join()
        return `INSERT INTO ${table} (chat,id,content) VALUES (${values}) ON CONFLICT DO NOTHING RETURNING id`
      }),
    async get(chat, id) {
      const [row] = await run((bind) => `SELECT content FROM ${table} WHERE chat = ${bind(chat)} AND id = ${bind(id)}`)
      return (row as { content: string } | undefined)?.content
    },
    remove: (chat, ids) =>
      run((bind) => `DELETE FROM ${table} WHERE chat = ${bind(chat)} AND id IN (${ids.map(bind).join()}) RETURNING id`),
  }
}

/** Keeps a chat's messages in PostgreSQL or SQLite, through the application's own driver. */
export function sqlStorage(options: SqlStorageOptions): ChatStorage {
  const { query, placeholders, newest, fileTable, json } = options
  if (!options.table || typeof query !== 'function') throw invalid('it needs the options table and query')
  if (newest !== undefined && !(Number.isSafeInteger(newest) && newest >= 2))
    throw invalid(`newest is ${newest}, but must be an integer of at least 2, for a question and its reply`)
  const table = quoteTable(options.table)
  /** Whether a row has shown that the table has the column `created_at`. */
  let hasTimes = false

  /** Runs the statement that `write` returns. `bind` turns each value into a placeholder. */
  async function run(write: (bind: Bind) => string): Promise<readonly StoredChatRow[]> {
    const values: Value[] = []
    const text = write((value) => {
      values.push(value)
      return placeholders === '?' ? '?' : `$${values.length}`
    })
    const result = await query(text, values)
    const rows: unknown = Array.isArray(result) ? result : (result as { rows?: unknown } | undefined)?.rows
    if (!Array.isArray(rows)) throw invalid('query must return an array of rows, or an object with rows')
    return rows
  }

  function bindColumn(bind: Bind, row: ChatRow, column: keyof ChatRow): string {
    if (column !== 'message') return bind(row[column])
    return bind(JSON.stringify(row.message)) + (json ? '::text::json' : '')
  }

  async function load(chat: string): Promise<readonly StoredChatRow[]> {
    const select = (rest: string) => run((bind) => `SELECT * FROM ${table} WHERE chat = ${bind(chat)}${rest}`)
    if (!newest) return select('')
    if (!hasTimes) {
      const rows = await select(` ORDER BY position DESC, id DESC LIMIT ${newest}`)
      if (rows.every((row) => createdAtOf(row) === undefined)) return rows
      hasTimes = true
    }
    return select(` ORDER BY created_at DESC, position DESC, id DESC LIMIT ${newest}`)
  }

  // Drivers report a count of changed rows in many ways, but all return the rows of RETURNING.
  return {
    load,
    ...(fileTable && { fileStore: sqlFileStore(quoteTable(fileTable), run) }),
    async insert(row) {
      const inserted = await run((bind) => {
        const values = COLUMNS.map((column) => bindColumn(bind, row, column))
        return `INSERT INTO ${table} (${COLUMNS.join()}) VALUES (${values.join()}) ON CONFLICT DO NOTHING RETURNING id`
      })
      return inserted.length > 0
    },
    async update(row, version) {
      const updated = await run((bind) => {
        const changes = CHANGING.map((column) => `${column} = ${bindColumn(bind, row, column)}`)
        const unchanged = `id = ${bind(row.id)} AND version = ${bind(version)}`
        return `UPDATE ${table} SET ${changes.join()} WHERE ${unchanged} RETURNING id`
      })
      return updated.length > 0
    },
    async remove(ids) {
      if (ids.length > 0) await run((bind) => `DELETE FROM ${table} WHERE id IN (${ids.map(bind).join()}) RETURNING id`)
    },
  }
}
