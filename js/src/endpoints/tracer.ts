// Makes database drivers report their statements.
//
// A statement belongs to the request in whose asynchronous context it runs. A promise keeps that
// context, but a driver calls a callback in the context of whichever request has opened or released
// the connection. So each callback is bound to the context of its caller.
import { AsyncLocalStorage } from 'node:async_hooks'
import { type Context, recordersOf } from './context.js'
import { type Call, intercept } from './intercept.js'
import { keepApart, type PrismaClient } from './prisma.js'
import { ANY_VALUE, type Statement } from './recording.js'

/** An object of a driver. Its members say which driver that is. */
type Members = Readonly<Record<string, unknown>>

export class Tracer {
  readonly #context: Context

  constructor(context: Context) {
    this.#context = context
  }

  /**
   * Traces a pool, a connection or a Prisma client, unless that has been done. Returns the object
   * to use.
   */
  trace<T extends object>(driver: T): T {
    const { traced } = this.#context
    const result = traced.get(driver) ?? this.#instrument(driver as Members)
    traced.set(driver, result)
    traced.set(result, result)
    return result as T
  }

  record(statement: Statement): void {
    for (const recorder of recordersOf(this.#context)) recorder.add(statement)
  }

  #instrument(driver: Members): object {
    const has = (...methods: string[]) => methods.every((name) => typeof driver[name] === 'function')
    if (has('$extends')) return keepApart(this.#context, driver as unknown as PrismaClient)
    if (typeof driver === 'function' && has('unsafe')) return this.#postgresJs(driver)
    if (has('query', 'execute', 'promise', 'getConnection')) this.#mysqlPool(driver)
    else if (has('query', 'execute', 'promise')) this.#mysqlConnection(driver)
    // The promise API of mysql2 wraps its callback API.
    else if (has('query', 'execute', 'format')) this.trace(Object(driver.pool ?? driver.connection))
    else if (has('query', 'connect') && !has('execute')) this.#pg(driver)
    else {
      const expected = 'a Prisma client, or a pool or a connection of pg, postgres.js or mysql2'
      throw new TypeError(`tidewire: trace takes ${expected}; with another driver, call record for each statement`)
    }
    return driver
  }

  /** Traces a `Pool` or a `Client`. */
  #pg(driver: Members): void {
    intercept(driver, 'query', (query, args) => {
      const [first, values] = args
      // A stream of pg-query-stream has its statement in `cursor`.
      const config: Members = typeof first === 'string' ? { text: first } : Object(Object(first).cursor ?? first)
      this.record([config.text, Array.isArray(values) ? values : config.values])
      return query(...this.#bind(args))
    })
    intercept(driver, 'connect', (connect, args) => this.#lend(connect, args))
  }

  /** The pool passes each statement to a connection from `getConnection`, which records it. */
  #mysqlPool(pool: Members): void {
    intercept(pool, 'getConnection', (getConnection, args) => this.#lend(getConnection, args))
    intercept(pool, 'query', (query, args) => query(...this.#bind(args)))
  }

  #mysqlConnection(connection: Members): void {
    // Another database of the server may have tables of the same names.
    const database = (): string | undefined => Object(connection.config).database
    intercept(connection, 'query', (query, args) => {
      // The driver replaces `?`, `??` and names by rules of its own. The command has the result.
      const command = query(...this.#bind(args)) as Members
      this.record([command.sql, [], database()])
      return command
    })
    intercept(connection, 'execute', (execute, args) => {
      const command = execute(...this.#bind(args)) as { readonly sql: string; readonly parameters?: unknown[] }
      // A prepared statement gets an array as one JSON value, and not as its elements.
      const params = command.parameters?.map((value) => (Array.isArray(value) ? ANY_VALUE : value))
      this.record([command.sql, params, database()])
      return command
    })
    intercept(connection, 'prepare', (prepare, args) => {
      // The executions of this statement are not seen, so the ticket has to be timed.
      this.record([undefined])
      return prepare(...this.#bind(args))
    })
    intercept(connection, 'connect', (connect, args) => connect(...this.#bind(args)))
  }

  /** Traces `sql`, and the `sql` of each transaction. Only a proxy can see the tag's own calls. */
  #postgresJs(sql: Members): object {
    for (const name of ['unsafe', 'file']) intercept(sql, name, (make, args) => this.#watch(make(...args)))
    for (const name of ['begin', 'savepoint']) {
      const traceScope = (arg: unknown) => (typeof arg === 'function' ? (inner: object) => arg(this.trace(inner)) : arg)
      intercept(sql, name, (begin, args) => begin(...args.map(traceScope)))
    }
    intercept(sql, 'reserve', (reserve) => {
      const pending = reserve() as Promise<object> & { cancel?: Call; signal?: Call }
      const traced = pending.then((reserved) => this.trace(reserved))
      const signal = (abort: unknown) => pending.signal?.(abort) && traced
      return pending.signal ? Object.assign(traced, { cancel: pending.cancel, signal }) : traced
    })
    return new Proxy(sql as unknown as Call, { apply: (tag, _, args) => this.#watch(tag(...args)) })
  }

  /**
   * Records a query of postgres.js when the request ends. Until it runs, it may be only a fragment
   * of another query, and has no text. That is in `built` from version 4, and in `string` before.
   */
  #watch(made: unknown): unknown {
    const query = made as Members
    if (!(made instanceof Promise)) return made
    function read(): Statement | undefined {
      if (!query.executed) return undefined
      const built =
        'built' in query ? (query.built as Members | null) : { text: query.string, values: query.parameters }
      return [built?.text, built?.values]
    }
    for (const recorder of recordersOf(this.#context)) recorder.defer(read)
    return made
  }

  /** Calls a method that hands out a connection, by callback or by promise, and traces that. */
  #lend(method: Call, args: unknown[]): unknown {
    const trace = (connection: unknown) => (connection ? this.trace(connection) : connection)
    const [callback] = this.#bind(args)
    if (typeof callback !== 'function') return (method(...args) as PromiseLike<unknown>).then(trace)
    return method((error: unknown, connection: unknown, ...rest: unknown[]) =>
      callback(error, trace(connection), ...rest),
    )
  }

  /** Returns the arguments with each callback bound to the current request, or to none. */
  #bind(args: unknown[]): unknown[] {
    return args.map((arg) => (typeof arg === 'function' ? AsyncLocalStorage.bind(arg as Call) : arg))
  }
}
