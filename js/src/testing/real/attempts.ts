import type { ClientOptions } from '../../client/client.js'
import type { QueryRef } from '../../definitions/definitions.js'
import type { Columns, RecordId } from '../../definitions/tx.js'
import type { Answer, Problem } from '../../mutation/request.js'
import type { MutationRef } from '../../mutation/types.js'
import { resultOf } from '../../mutation/writing.js'
import { TidewireError } from '../../util/error.js'
import { randomId } from '../../util/id.js'
import { encodeInput } from '../../util/json.js'
import { type Explainer, type Facts, linesOf } from './explain.js'
import { publishOnce, readNow, subscribeOnce } from './probe.js'
import type { ServerProcess } from './process.js'
import type { Named } from './types.js'

/** What became of an action. It has `failed` if anything but a permission was in its way. */
export interface Outcome {
  readonly _verdict: 'allowed' | 'denied' | 'failed'
  /** Completes "the actor was allowed to". */
  readonly _action: string
  readonly _result?: unknown
  /** Returns the reasons for the verdict, a line each. */
  readonly _explain: () => Promise<readonly string[]>
}

const DENIALS = ['TOPIC_FORBIDDEN', 'SOCKET_UNAUTHENTICATED', 'WRITE_FORBIDDEN', 'RECORD_GONE', 'MUTATION_REFUSED']

const verdictOf = ({ code }: TidewireError) => (DENIALS.includes(code) ? 'denied' : 'failed')
const callOf = (name: string, input: unknown) => `${name}(${encodeInput(input ?? {})})`
const saying =
  (...lines: string[]) =>
  async () =>
    lines

/** Tries actions as one actor. None is retried. */
export class Attempts {
  readonly #server: ServerProcess
  readonly #facts: Facts
  readonly #options: ClientOptions
  readonly #token: string | undefined
  readonly #explainer: Explainer

  constructor(
    server: ServerProcess,
    facts: Facts,
    options: ClientOptions,
    token: string | undefined,
    explainer: Explainer,
  ) {
    this.#server = server
    this.#facts = facts
    this.#options = options
    this.#token = token
    this.#explainer = explainer
  }

  async _write({ mutation, input, _options: options }: MutationRef): Promise<Outcome> {
    const action = `run ${callOf(mutation, input)}`
    const { rules = [], lookup, keys = [] } = this.#facts.mutations[mutation] ?? {}
    try {
      const headers = { 'Content-Type': 'application/json', 'Idempotency-Key': randomId() }
      const body = `{"input":${encodeInput(input)}}`
      const text = await this.#request('POST', `mutations/${encodeURIComponent(mutation)}`, headers, body)
      const answered = resultOf(options, JSON.parse(text) as Answer)
      const result = options._names?.result.to('page', answered) ?? answered
      return { _verdict: 'allowed', _action: action, _result: result, _explain: saying('These hold:', ...rules) }
    } catch (error) {
      if (!(error instanceof TidewireError)) throw error
      if (error.code === 'RECORD_GONE' && lookup) {
        const params = keys.map((name) => (input as Columns)[name])
        const found = await this.#server._request({ op: 'sql', sql: lookup, params })
        if (!found) return { _verdict: 'failed', _action: action, _explain: saying('There is no row with this key.') }
      }
      const explain = () => this.#explainer._rejection(mutation, error)
      return { _verdict: verdictOf(error), _action: action, _explain: explain }
    }
  }

  async _query(ref: QueryRef<unknown>, key: RecordId | undefined): Promise<Outcome> {
    const call = callOf(ref.query, ref.input)
    const action = key === undefined ? `read ${call}` : `see the row ${JSON.stringify(key)} of ${call}`
    const list = await readNow(this.#options, ref).catch((error: TidewireError) => error)
    if (list instanceof Error) {
      const explain = () => this.#explainer._rejection(ref.query, list)
      return { _verdict: verdictOf(list), _action: action, _explain: explain }
    }
    if (key === undefined) {
      const note = `Its guard allows it, and the number of rows is ${list._rows.length}. To test a row, pass its key.`
      return { _verdict: 'allowed', _action: action, _explain: saying(note) }
    }
    const parts = [key].flat().map(String)
    const shown = list._rows.some((row) => list._key.every((column, i) => String(row[column]) === parts[i]))
    const explanation = await this.#explainer._row(ref, key)
    const { reason, steps } = explanation
    // A result that the database computes has no rows beside those that it shows, and a missing
    // grant makes a table look empty.
    const excluded = ['predicate', 'policy', 'computed'].includes(reason) || (reason === 'no row' && !!steps)
    const verdict = excluded ? 'denied' : 'failed'
    return { _verdict: shown ? 'allowed' : verdict, _action: action, _explain: saying(...linesOf(explanation)) }
  }

  async _named(named: Named, writes: boolean): Promise<Outcome> {
    const { kind, name, verb, run } = this.#plan(named, writes)
    const action = `${verb} the ${kind} ${JSON.stringify(name)}`
    const error = await run().then(
      () => undefined,
      (thrown: TidewireError) => thrown,
    )
    const rowGuard = await this.#explainer._rowGuard(kind, name, writes)
    const ofRow = rowGuard ? linesOf(rowGuard) : []
    if (!error) return { _verdict: 'allowed', _action: action, _explain: saying('Its guard allows it.', ...ofRow) }
    const explain = async () => [...(await this.#explainer._rejection(name, error)), ...ofRow]
    return { _verdict: rowGuard?.reason === 'no row' ? 'failed' : verdictOf(error), _action: action, _explain: explain }
  }

  #plan(named: Named, writes: boolean) {
    if ('stream' in named) {
      const run = () => this.#stream(named.stream, writes)
      return { kind: 'stream', name: named.stream, verb: writes ? 'stop' : 'read', run }
    }
    if ('document' in named) {
      const run = () => this.#document(named.document, writes)
      return { kind: 'document', name: named.document, verb: writes ? 'edit' : 'read', run }
    }
    const run = (): Promise<unknown> => (writes ? publishOnce : subscribeOnce)(this.#options, named.channel)
    return { kind: 'channel', name: named.channel, verb: writes ? 'publish to' : 'subscribe to', run }
  }

  async #stream(name: string, stops: boolean): Promise<unknown> {
    const path = `durable-streams/${encodeURIComponent(name)}`
    const request = stops ? this.#request('POST', path, { 'Stream-Closed': 'true' }) : this.#request('GET', path)
    // The guards come first, so a test of them need not create the stream.
    return request.catch((error: TidewireError) => error.code === 'STREAM_UNKNOWN' || Promise.reject(error))
  }

  async #document(name: string, edits: boolean): Promise<unknown> {
    type Access = { read: boolean; write: boolean; reason?: string }
    const access = await this.#server._request<Access>({ op: 'document', name, token: this.#token })
    if (edits ? access.write : access.read) return access
    throw new TidewireError('TOPIC_FORBIDDEN', { cause: access.reason ?? 'the document is read-only' })
  }

  async #request(method: string, path: string, more: Record<string, string> = {}, body?: string): Promise<string> {
    const headers = { ...more, ...(this.#token && { Authorization: `Bearer ${this.#token}` }) }
    const response = await fetch(`${this.#facts.url}/v1/${path}`, { method, headers, body: body ?? null })
    const text = await response.text()
    if (response.ok) return text
    const { code = 'CONNECTION_FAILED', detail, ...problem } = JSON.parse(text) as Problem
    throw new TidewireError(code, { ...problem, cause: detail })
  }
}
