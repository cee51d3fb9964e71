// Keeps the writes that follow a response's ticket. spec/adapters.md has the rules, under Actions.
import { type Encoded, encode, formOf, isWrite, type Sink, type Statement, UNKNOWN_WRITE } from './recording.js'

const LIFE_MS = 5 * 60_000
const MAX_ROUTES = 500
const MAX_WRITES = 20
const MAX_LENGTH = 10_000
/**
 * A write counts as late for this long. A pool, a timer or a worker keeps the asynchronous context
 * of the request that has started it, for its whole life.
 */
const AFTERMATH_MS = 30_000
/** A report waits this long for further writes. It should arrive before their signal. */
const GATHER_MS = 2
/** A deferred statement is looked at after each of these delays, until it has its text. */
const DEFERRED_MS = [1, 10, 100, 1000, 10_000]

interface LateWrite extends Encoded {
  /** When it has run, by `performance.now()`. */
  readonly at: number
}

/** The late writes of each route by their forms. Both maps have the latest last. */
export type LateWrites = Map<string, Map<string, LateWrite>>

/** Returns the writes that count as part of a route's request now. */
export function lateWritesOf(routes: LateWrites, route: string): Encoded[] {
  return [...(routes.get(route)?.values() ?? [])].filter(({ at }) => performance.now() - at <= LIFE_MS)
}

/** Makes an entry the latest of a map, and drops the oldest if there are then too many. */
function setLatest<Value>(map: Map<string, Value>, key: string, value: Value, max: number): void {
  map.delete(key)
  map.set(key, value)
  const [oldest = key] = map.keys()
  if (map.size > max) map.delete(oldest)
}

/**
 * Gets the statements that follow one response's ticket. Its route remembers the writes among them.
 * After `reportTo`, those that the server has not judged are also reported.
 */
export class Aftermath implements Sink {
  readonly #routes: LateWrites
  readonly #route: string
  readonly #endsAt = performance.now() + AFTERMATH_MS
  /** The forms that the request for the ticket has had. */
  readonly #judged: ReadonlySet<string>
  /** The other writes, by their forms. */
  readonly #lacking = new Map<string, Encoded>()
  #send: ((writes: Encoded[]) => void) | undefined
  #isGathering = false

  constructor(routes: LateWrites, route: string, judged: ReadonlySet<string>) {
    this.#routes = routes
    this.#route = route
    this.#judged = judged
  }

  add(statement: Statement): void {
    const at = performance.now()
    if (at > this.#endsAt || !isWrite(statement[0])) return
    const whole = encode(statement)
    const write = whole.json && whole.json.length <= MAX_LENGTH ? whole : { sql: 'CALL', json: UNKNOWN_WRITE }
    const form = formOf(String(write.sql))
    const writes = this.#routes.get(this.#route) ?? new Map<string, LateWrite>()
    setLatest(writes, form, { ...write, at }, MAX_WRITES)
    setLatest(this.#routes, this.#route, writes, MAX_ROUTES)

    if (this.#judged.has(form) || this.#lacking.has(form) || this.#lacking.size === MAX_WRITES) return
    this.#lacking.set(form, write)
    if (!this.#send || this.#isGathering) return
    this.#isGathering = true
    setTimeout(() => this.#report(), GATHER_MS)
  }

  defer(read: () => Statement | undefined, attempt = 0): void {
    const delayMs = DEFERRED_MS[attempt]
    if (delayMs === undefined || performance.now() > this.#endsAt) return
    const timer = setTimeout(() => {
      const statement = read()
      if (statement?.[0]) this.add(statement)
      // A query that has not begun after two looks is only a fragment of another.
      else if (statement || attempt === 0) this.defer(read, attempt + 1)
    }, delayMs)
    timer.unref?.()
  }

  /** Begins the reports. Each has all that is lacking so far, since it replaces the last one. */
  reportTo(send: (writes: Encoded[]) => void): void {
    this.#send = send
    if (this.#lacking.size > 0) this.#report()
  }

  #report(): void {
    this.#isGathering = false
    this.#send?.([...this.#lacking.values()])
  }
}
