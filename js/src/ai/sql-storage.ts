import { TidewireError } from '../error.js'
import type { ChatRow, ChatStorage, StoredChatRow } from './types.js'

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
  /** Loads only this many rows of a chat, the newest by the column `created_at`. Default: all. */
  readonly newest?: number | undefined
}

/** The columns that change after a row is inserted. */
const CHANGING = ['message', 'status', 'stream', 'claim', 'version'] as const
const COLUMNS = ['id', 'chat', 'position', 'author', ...CHANGING] as const

const invalid = (cause: string) => new TidewireError('CONFIG_INVALID', { cause: `sqlStorage: ${cause}` })

const quote = (name: string) => `"${name.replaceAll('"', '""')}"`

const valueIn = (row: ChatRow, column: keyof ChatRow): Value =>
  column === 'message' ? JSON.stringify(row.message) : row[column]

/** Keeps a chat's messages in PostgreSQL or SQLite, through the application's own driver. */
export function sqlStorage(options: SqlStorageOptions): ChatStorage {
  const { query, placeholders, newest } = options
  if (!options.table || typeof query !== 'function') throw invalid('it needs the options table and query')
  if (newest !== undefined && !(Number.isSafeInteger(newest) && newest >= 2))
    throw invalid(`newest is ${newest}, but must be an integer of at least 2, for a question and its reply`)
  const table = options.table.split('.').map(quote).join('.')
  const limit = newest ? ` ORDER BY created_at DESC, position DESC, id DESC LIMIT ${newest}` : ''

  /** Runs the statement that `write` returns. `bind` turns each value into a placeholder. */
  async function run(write: (bind: (value: Value) => string) => string): Promise<readonly StoredChatRow[]> {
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

  // Drivers report a count of changed rows in many ways, but all return the rows of RETURNING.
  return {
    load: (chat) => run((bind) => `SELECT * FROM ${table} WHERE chat = ${bind(chat)}${limit}`),
    async insert(row) {
      const inserted = await run((bind) => {
        const values = COLUMNS.map((column) => bind(valueIn(row, column)))
        return `INSERT INTO ${table} (${COLUMNS.join()}) VALUES (${values.join()}) ON CONFLICT DO NOTHING RETURNING id`
      })
      return inserted.length > 0
    },
    async update(row, version) {
      const updated = await run((bind) => {
        const changes = CHANGING.map((column) => `${column} = ${bind(valueIn(row, column))}`)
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
