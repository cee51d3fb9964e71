/** What `client.mutate` takes and returns, with and without an outbox. */
import { TidewireError } from '../util/error.js'
import { encodeInput } from '../util/json.js'
import { warn } from '../util/warn.js'
import type { Answer } from './request.js'
import type { AnyOptions, Progress, Writing } from './types.js'

const MAX_DEPTH = 128

const exceeds = (value: unknown, depth: number): boolean =>
  !!value && typeof value === 'object' && (!depth || Object.values(value).some((member) => exceeds(member, depth - 1)))

/** A JSON copy of a write's input. Throws DATA_INVALID. */
export function copyInput(input: unknown): unknown {
  const copy: unknown = JSON.parse(encodeInput(input))
  if (!exceeds(copy, MAX_DEPTH)) return copy
  throw new TidewireError('DATA_INVALID', { cause: `the input is nested more than ${MAX_DEPTH} levels deep` })
}

/** What a write resolves with. For a declared insert, that is the new row. */
export function resultOf({ write }: AnyOptions, { result, row, records }: Answer): unknown {
  const record = write?.insert && records?.find(({ of }) => of === write.of)
  if (!write || !record) return result ?? row ?? result
  const key = Object.fromEntries(write.key.map((column, i) => [column, [record.id].flat()[i]]))
  return result ?? { ...key, ...(row ?? record.row) }
}

/** A promise with its callbacks. */
export class Deferred<T = unknown> {
  declare _resolve: (value: T | Promise<T>) => void
  declare _reject: (error: unknown) => void
  readonly _promise = new Promise<T>((resolve, reject) => {
    this._resolve = resolve
    this._reject = reject
  })
}

/**
 * The handle of a write. A rejection that the application does not look at is logged.
 *
 * The handle has `then` but no `catch`. With both, Vue would take the handle that an event handler
 * returns for a promise, and rethrow a rejection that nobody awaits.
 */
export function underway(
  name: string,
  accepted: Promise<unknown>,
  settled = accepted,
  cancel = async () => false,
  progress?: () => Progress | undefined,
): Writing {
  let observed = false
  settled.catch(() => {})
  accepted.catch(async (error) => {
    // `await` calls `then` in a microtask, which may come after an immediate rejection.
    await undefined
    if (!observed) warn(name, Object(error))
  })
  return {
    // biome-ignore lint/suspicious/noThenProperty: Awaiting a write must wait for its outcome.
    then(onAccepted, onRejected) {
      return this.accepted.then(onAccepted, onRejected)
    },
    get accepted() {
      observed = true
      return accepted
    },
    get settled() {
      observed = true
      return settled
    },
    get attempts() {
      return progress?.()?.attempts
    },
    get lastError() {
      return progress?.()?.lastError
    },
    cancel,
  }
}
