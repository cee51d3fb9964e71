import type { LinkedClient } from '../client/client.js'
import type { Connection } from '../connection/types.js'
import { mergeConflict } from '../mutation/conflict.js'
import { parseName, temporaries, withoutKeys } from '../mutation/keys.js'
import { classify, isClosed, type Problem, post } from '../mutation/request.js'
import { callSend } from '../mutation/send.js'
import { TidewireError } from '../util/error.js'
import type { Definitions } from './definitions.js'
import type { Identity } from './identity.js'
import { rebaseSources } from './rebase.js'
import type { Outcome, Write } from './write.js'

const PROBE_TIMEOUT_MS = 10_000
/** After a request that succeeded as a whole, the next may be this many times as long. */
const GROWTH = 16

/** Turns the outbox's writes into requests, and responses into outcomes. */
export class Sender {
  /**
   * How many writes of the next request may be rebased. It grows while they succeed: a failure
   * ends the batch, and the rest have been marked as sent in vain.
   */
  _rebases = 0
  readonly #connection: Connection
  readonly #url: string | URL
  readonly #definitions: Definitions
  readonly #identity: Identity
  /** Keys of writes that were sent under a name which the server no longer has. */
  readonly #outdated = new Set<string>()
  #probing = false
  #reachable = false

  constructor(client: LinkedClient, definitions: Definitions, identity: Identity) {
    this.#connection = client._context.connection
    this.#url = client._options.url
    this.#definitions = definitions
    this.#identity = identity
  }

  /** Whether the server is reachable and has named the user. `wake` follows a successful probe. */
  _ready(wake: () => void): boolean {
    if (isClosed(this.#connection)) return false
    if (!this.#identity._confirmed) {
      // Other tabs may be waiting for this one, even if nothing else here needs a connection.
      this.#connection.connectUnlessStopped()
      return false
    }
    // A connection may not have noticed yet that the network is gone.
    const ready = (this.#connection.connected && globalThis.navigator?.onLine !== false) || this.#reachable
    this.#reachable = false
    if (!ready && !this.#probing) void this.#probe(wake)
    return ready
  }

  /** Whether this tab has the code that sends a write. */
  _canSend(write: Write): boolean {
    return !write.custom || !!this.#definitions._resolve(write).options.send
  }

  /** Sends the longest prefix of `writes` that can share a request. */
  async _send(writes: readonly Write[], signal: AbortSignal): Promise<readonly Outcome[]> {
    const [first] = writes
    if (!first || !this.#identity._confirmed) return []
    if (lacksKey(first))
      return [
        {
          no: new TidewireError('RECORD_GONE', {
            cause: 'the write refers to a new record whose key the server never returned',
          }),
        },
      ]
    if (this.#isCustom(first)) return [this.#upgraded(first, await this.#call(first, signal))]
    // Nothing may overtake a write that is sent again after its rejection.
    const followsOlder = (i: number) => i > 0 && !!this.#definitions._replacement(writes[i - 1] as Write)
    const end = writes.findIndex(
      (write, i) => lacksKey(write) || this.#isCustom(write) || write.identity !== first.identity || followsOlder(i),
    )
    const batch = end < 0 ? writes : writes.slice(0, end)
    const body = { mutations: batch.map((write, i) => this.#encode(write, batch.slice(0, i))) }
    const { done, no, later, fault, unsent } = await post(this.#connection, this.#url, {
      body,
      identity: first.identity,
      signal,
    })
    const announced = this.#connection.supportsSpare
    const supported = done && (announced || 'canRebase' in done)
    const applied = supported ? (done.results ?? []).filter(({ error }) => !error).length : 0
    this._rebases = applied * (announced && applied === batch.length ? GROWTH : 2)
    if (later) return [{ later, fault, unsent, uncertain: unsent ? 0 : batch.length }]
    // Any write may have caused the rejection of a whole batch. After a fault the first goes alone.
    if (no) return [batch.length > 1 ? { later: no, fault: true, unsent: true, afterMs: 1 } : { no }]
    if (!done?.results)
      throw new TidewireError('CONNECTION_FAILED', { cause: 'the response is not from a Tidewire server' })
    return done.results.map((answer, i) =>
      answer.error ? this.#rejected(batch[i] as Write, answer.error) : { done: answer },
    )
  }

  #isCustom(write: Write): boolean {
    return write.custom || !!this.#definitions._resolve(write).options.send
  }

  async #call(write: Write, signal: AbortSignal): Promise<Outcome> {
    const { input, options } = this.#definitions._resolve(write)
    if (options.send) {
      const { identity, sentAt } = write
      return (await callSend({
        _connection: this.#connection,
        _name: write.name,
        _options: options,
        _input: withoutKeys(input),
        _key: idempotencyKey(write),
        _signal: signal,
        _post: (name, input, key, signal) =>
          post(this.#connection, this.#url, {
            path: `/${encodeURIComponent(name)}`,
            body: { input, ...(sentAt && { sentAgoMs: Math.max(0, Date.now() - sentAt) }) },
            key,
            identity,
            signal,
          }),
      })) as Outcome
    }
    const cause = `mutation "${write.name}" needs its send function, which is not loaded; import its definition`
    return { later: new TidewireError('APP_UNAVAILABLE', { cause }), fault: true, unsent: true }
  }

  #encode(write: Write, earlier: readonly Write[]): object {
    const { key, before, sentAt } = write
    // A write that may have been applied is repeated unchanged.
    const { name, input } = this.#outdated.has(key) ? this.#definitions._renew(write) : write
    const from = rebaseSources(write, earlier)
    return {
      key: idempotencyKey(write),
      name,
      input: withoutKeys(input),
      before,
      ...(from && { rebase: { ...parseName(write.needs?.[0] ?? ''), from } }),
      ...(sentAt && { sentAgoMs: Math.max(0, Date.now() - sentAt) }),
    }
  }

  #rejected(write: Write, problem: Problem): Outcome {
    const attempt = classify(problem)
    const { later } = attempt
    const { mutation, options } = this.#definitions._resolve(write)
    if (later?.code === 'MUTATION_UNKNOWN' && mutation !== write.name && !this.#outdated.has(write.key)) {
      this.#outdated.add(write.key)
      return { later, afterMs: 1 }
    }
    const merged = mergeConflict(options, write, attempt, write.needs?.[0])
    // The server stores no conflict, so the key is reused. An earlier client retries with it too.
    return merged ? { again: merged } : this.#upgraded(write, attempt as Outcome)
  }

  /**
   * Replaces the rejected input of a write that an older definition has made.
   *
   * The key stays wherever it can, so that the server applies at most one of the two inputs. But
   * the server stores a refusal under its key. That proves that the old input is never applied, and
   * the new one needs another key. A backend's refusal proves nothing about an earlier attempt.
   */
  #upgraded(write: Write, outcome: Outcome): Outcome {
    const code = ('no' in outcome && outcome.no?.code) || ''
    const conversion = this.#definitions._conversion(write, code)
    if (!conversion) return outcome
    const { options } = this.#definitions._resolve(write)
    const isStored = code !== 'INPUT_INVALID'
    const isDeclared = !options.send && (options.write ?? options.steps ?? options.fingerprint)
    const upgraded = isStored && (isDeclared || !write.sentAt) ? 'new-key' : 'same-key'
    return { again: { ...conversion, upgraded } }
  }

  /** HTTP may work where the WebSocket does not. */
  async #probe(wake: () => void): Promise<void> {
    this.#probing = true
    // React Native has no AbortSignal.timeout.
    const limit = new AbortController()
    const timer = setTimeout(() => limit.abort(), PROBE_TIMEOUT_MS)
    const { done } = await post(this.#connection, this.#url, { body: { mutations: [] }, signal: limit.signal })
    clearTimeout(timer)
    this.#probing = false
    this.#reachable = !!done
    if (done) wake()
  }
}

export const idempotencyKey = ({ key, upgraded }: Write) => (upgraded === 'new-key' ? `${key}.u` : key)

/** Whether a write has a temporary key of a record that it does not create itself. */
const lacksKey = ({ input, creates = [] }: Write) =>
  temporaries(input).some((id) => !creates.some((name) => name.endsWith(`"${id}"`)))
