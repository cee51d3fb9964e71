import { createHash } from 'node:crypto'

/**
 * A statement's text and parameters as a driver has them, and on MySQL the name of its database.
 */
export type Statement = readonly [sql: unknown, params?: unknown, database?: string | undefined]

/** A statement as the server gets it. Its `json` is empty if it cannot be read. */
export interface Encoded {
  readonly sql: unknown
  readonly json: string
  readonly database?: string | undefined
}

/** Gets statements. */
export interface Sink {
  add(statement: Statement): void
  /** Adds a statement that is known only later. `read` returns nothing unless it has begun. */
  defer(read: () => Statement | undefined): void
}

/** Gets the statements of a request. */
export interface Recorder extends Sink {
  /** Whether they are for a ticket. */
  readonly isLive: boolean
  discard(): void
}

/** What a request has run. */
export interface Recorded {
  /** The JSON of each statement. */
  readonly statements: readonly string[]
  readonly databases: readonly string[]
  readonly beganAt: number
}

/** The server takes a body of 1 MiB. The rest is for the members around the statements. */
const MAX_BYTES = 1_000_000
const MAX_DEFERRED = 10_000
const MAX_STRING = 1000
/** The server matches this parameter with every value. */
export const ANY_VALUE = Object.freeze({})
/** The server cannot parse this statement, and so lets the ticket expire soon. */
const UNKNOWN = '{"sql":"","params":[]}'
/** This stands for a write that cannot be sent. It also pauses a page. */
export const UNKNOWN_WRITE = '{"sql":"CALL","params":[]}'

/** A page must not repeat such a statement, unless the server has allowed that. */
const WRITE =
  /^(?:\s|--[^\n]*\n|\/\*[^*]*\*+(?:[^/*][^*]*\*+)*\/)*(?:with\b.*\b)?(?:insert|update|delete|replace|merge|call)\b/is
const LITERAL = /'[^']*'|\b\d+\b/g

const encoder = new TextEncoder()

/** Notes only whether a request that has asked for no ticket has run any statement. */
export class Witness implements Recorder {
  readonly isLive = false
  hasSeen = false

  add(): void {
    this.hasSeen = true
  }

  defer(): void {
    this.hasSeen = true
  }

  discard(): void {}
}

/**
 * The statements of one request, without duplicates and within the size that the server takes.
 * Copies of this module in other bundles call its methods, so those stay compatible.
 */
export class Recording implements Recorder {
  readonly isLive = true
  /** The form of each write, which is the hash of its text without literals. */
  readonly writes = new Set<string>()
  /** Whether any statement has run. */
  hasSeen = false
  readonly #beganAt = performance.now()
  #state: 'open' | 'discarded' | 'closed' = 'open'
  /** A recording that encloses this one depends on the same statements. */
  #outer: Recorder | undefined
  /** This gets the statements after `close`. */
  #late: Sink | undefined
  /** The JSON of each statement. */
  readonly #statements = new Set<string>()
  readonly #databases = new Set<string>()
  readonly #deferred: (() => Statement | undefined)[] = []
  #bytes = 0

  constructor(outer: Recorder | undefined) {
    this.#outer = outer
  }

  add(statement: Statement): void {
    this.hasSeen = true
    this.#outer?.add(statement)
    this.#late?.add(statement)
    if (this.#state === 'open') this.store(encode(statement))
  }

  defer(read: () => Statement | undefined): void {
    this.hasSeen = true
    this.#outer?.defer(read)
    this.#late?.defer(read)
    if (this.#state !== 'open') return
    if (this.#deferred.length < MAX_DEFERRED) this.#deferred.push(read)
    else this.#statements.add(UNKNOWN)
  }

  discard(): void {
    this.#outer?.discard()
    if (this.#state === 'open') this.#state = 'discarded'
  }

  /** Returns what has run so far. */
  read(): Recorded | 'discarded' {
    if (this.#state === 'discarded') return 'discarded'
    for (const read of this.#deferred) {
      const statement = read()
      if (statement) this.store(encode(statement))
    }
    return { statements: [...this.#statements], databases: [...this.#databases], beganAt: this.#beganAt }
  }

  /**
   * Returns what has run, and forgets it: a database connection that the request has opened keeps
   * the request's context for its whole life. `late` gets what runs from now on.
   */
  close(late?: Sink): Recorded | 'discarded' {
    const result = this.read()
    this.#late ??= late
    // A query that nobody has waited for may not have its text yet.
    for (const read of this.#deferred) if (!read()?.[0]) late?.defer(read)
    this.#state = 'closed'
    this.#outer = undefined
    this.#deferred.length = 0
    this.#statements.clear()
    return result
  }

  /** Adds a statement to this recording alone. */
  store({ sql, json, database }: Encoded): void {
    if (database) this.#databases.add(database)
    if (this.#statements.has(json)) return
    const bytes = this.#bytes + encoder.encode(json).length + ','.length
    if (json && bytes <= MAX_BYTES) {
      this.#bytes = bytes
      this.#statements.add(json)
      if (isWrite(sql)) this.writes.add(formOf(String(sql)))
    } else if (isWrite(sql)) {
      this.#statements.add(UNKNOWN_WRITE)
      this.writes.add(formOf('CALL'))
    } else {
      this.#statements.add(UNKNOWN)
    }
  }
}

export const isWrite = (sql: unknown): boolean => typeof sql === 'string' && WRITE.test(sql)

export const formOf = (sql: string): string => createHash('sha256').update(sql.replace(LITERAL, '')).digest('base64')

export function encode([sql, values, database]: Statement): Encoded {
  const params = values ?? []
  const isReadable = typeof sql === 'string' && Array.isArray(params)
  return { sql, json: isReadable ? JSON.stringify({ sql, params: params.map(toParam) }) : '', database }
}

function toParam(value: unknown): unknown {
  if (!Array.isArray(value)) return toScalar(value)
  const elements = value.map(toScalar)
  return elements.includes(ANY_VALUE) ? ANY_VALUE : elements
}

function toScalar(value: unknown): unknown {
  if (value === undefined || value === null) return null
  if (value instanceof Date) return value.toJSON() ?? ANY_VALUE
  if (typeof value === 'bigint') return String(value)
  if (typeof value === 'string') return value.length <= MAX_STRING ? value : ANY_VALUE
  return typeof value === 'boolean' || Number.isFinite(value) ? value : ANY_VALUE
}
