/** One attempt at a write through its mutation's `send` function. */

import type { Connection } from '../connection/types.js'
import { canonical, checksum } from '../util/checksum.js'
import { inDevelopment, reportMistake } from '../util/development.js'
import { TidewireError } from '../util/error.js'
import { isResponse } from '../util/platform.js'
import { type Attempt, bounded, isOutage, readEndpoint, requireUser } from './request.js'
import type { AnyOptions, MutationRef, SendContextWithMutate, Writing } from './types.js'
import { copyInput, resultOf, underway } from './writing.js'

/** Whether a mutation's writes bypass the queue, so that its `send` function is called once. */
export const isOnce = ({ send, once }: AnyOptions): boolean => !!send && once !== false

/** Calls a mutation's `send` function, and returns what that returns. */
export function invoke(name: string, options: AnyOptions, input: unknown, context: SendContextWithMutate): unknown {
  // A write that an earlier page has queued keeps its key, whatever `once` says now.
  const { send } = options as AnyOptions & { once: false }
  const result = send?.(input, context)
  inDevelopment(() => {
    if (result !== undefined) return
    reportMistake(`the send function of ${name} returns no promise, so its write ends too early`)
  })
  return result
}

/** A write, and the means of the queue that sends it. */
export interface Call {
  readonly _connection: Connection
  readonly _name: string
  readonly _options: AnyOptions
  readonly _input: unknown
  readonly _key: string
  readonly _signal: AbortSignal
  /** Posts an inner write to the Tidewire server, as the author of the outer write. */
  _post(name: string, input: unknown, key: string, signal: AbortSignal): Promise<Attempt>
}

/**
 * The writes that one call of `send` makes with the `mutate` of its context.
 *
 * They bypass the queue, in which the outer write holds their place, and are sent one at a time.
 * Each gets one attempt. If that can be retried, the outer write is retried as a whole, and its
 * next call of `send` repeats the inner writes with the same idempotency keys.
 */
class InnerWrites {
  /** The first failure that can be retried. No write is sent after it, so that order is kept. */
  _interrupted: Attempt | undefined
  /** The errors of rejected writes. A `send` function that throws one of them is rejected too. */
  readonly _rejections = new Set<unknown>()
  readonly #outer: Call
  /** How often each mutation has been called with each input. */
  readonly #counts = new Map<string, number>()
  #last: Promise<unknown> = Promise.resolve()
  #ended = false

  constructor(outer: Call) {
    this.#outer = outer
  }

  readonly _mutate = <Result>(write: MutationRef<Result>): Writing<Result> => {
    const delivered = this.#deliver(write)
    const accepted = (write._options._names?.outcome(delivered) ?? delivered).catch((error) => {
      this._rejections.add(error)
      throw error
    })
    this.#last = Promise.allSettled([this.#last, accepted])
    return underway(write.mutation, accepted) as Writing<Result>
  }

  /** Waits for all writes, including those that `send` did not await, and accepts no more. */
  async _end(): Promise<void> {
    let awaited: unknown
    while (awaited !== this.#last) {
      awaited = this.#last
      await awaited
    }
    this.#ended = true
  }

  async #deliver({ mutation, input, _options: options }: MutationRef): Promise<unknown> {
    if (isOnce(options)) {
      const cause = `mutation "${mutation}" lacks once: false, so a retried send cannot make it`
      throw new TidewireError('MUTATION_REFUSED', { cause })
    }
    const outer = this.#outer
    const copy = copyInput(input)
    const key = this.#keyOf(mutation, copy)
    await this.#last
    if (this.#ended || outer._signal.aborted) {
      throw new TidewireError('CANCELLED', { cause: 'mutate was called after its send function had ended' })
    }
    if (this._interrupted) throw this._interrupted.later
    const attempt = await (options.send
      ? callSend({ ...outer, _name: mutation, _options: options, _input: input, _key: key })
      : outer._post(mutation, copy, key, outer._signal))
    if (attempt.done) return resultOf(options, attempt.done)
    // The outer function may have had effects, even if this request had none.
    if (attempt.later) this._interrupted = { ...attempt, unsent: false }
    throw attempt.later ?? attempt.no
  }

  /** The key depends on the input, because a retry may make its writes in another order. */
  #keyOf(mutation: string, input: unknown): string {
    const write = canonical([this.#outer._key, mutation, input])
    const count = this.#counts.get(write) ?? 0
    this.#counts.set(write, count + 1)
    // Keys have a length limit, so they must not grow with each level of nesting.
    const [outermost] = this.#outer._key.split(':')
    return `${outermost}:${checksum(write + count)}`
  }
}

/** The members by which frameworks and HTTP libraries describe what they throw. */
interface Thrown {
  readonly digest?: unknown
  readonly status?: unknown
  readonly response?: { readonly status?: unknown }
}

/** Whether Next.js has thrown an error because a server action has called `redirect()`. */
export const isRedirect = (error: unknown): boolean =>
  String((error as Thrown | undefined)?.digest).startsWith('NEXT_REDIRECT;')

function classifyThrown({ _connection: connection, _options: options }: Call, error: unknown): Attempt {
  const { status, response } = (error ?? {}) as Thrown
  if (error instanceof TidewireError && error.code === 'MUTATION_REFUSED') return { no: error }
  // Next.js navigates by itself.
  if (isRedirect(error)) {
    if (options.redirect === 'success') return { done: {} }
    const cause = "the action redirected, and may have been applied; if that means success, set redirect: 'success'"
    return { no: new TidewireError('MUTATION_STALLED', { cause, reason: 'REDIRECTED' }) }
  }
  // Browsers and HTTP libraries tell a network failure only by its message.
  const network = /failed to fetch|fetch failed|load failed|network/i.test(String(error))
  const offline = globalThis.navigator?.onLine === false || (network && !connection.connected)
  return {
    later: error instanceof TidewireError ? error : new TidewireError('APP_UNAVAILABLE', { cause: String(error) }),
    fault: !offline && !isOutage(response?.status ?? status),
  }
}

async function run(call: Call): Promise<Attempt> {
  const inner = new InnerWrites(call)
  const context = { key: call._key, signal: call._signal, mutate: inner._mutate }
  const { _name: name, _options: options } = call
  let attempt: Attempt
  try {
    const result = await invoke(name, options, call._input, context)
    attempt = isResponse(result) ? await readEndpoint(result, options) : { done: { result } }
  } catch (error) {
    attempt = inner._rejections.has(error) ? { no: error as TidewireError } : classifyThrown(call, error)
  }
  await inner._end()
  return inner._interrupted ?? attempt
}

/** Makes one attempt at a queued write through its `send` function. Never rejects. */
export async function callSend(call: Call): Promise<Attempt> {
  try {
    requireUser(call._connection)
  } catch (error) {
    return { later: error as TidewireError, unsent: true }
  }
  return bounded(call._signal, (signal) => run({ ...call, _signal: signal })).catch((error) =>
    classifyThrown(call, error),
  )
}
