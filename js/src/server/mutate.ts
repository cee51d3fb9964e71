import type { MutationRef } from '../mutation/types.js'
import { TidewireError } from '../util/error.js'
import { encodeInput } from '../util/json.js'
import type { ReadOptions } from './read.js'
import { Refusal } from './refusal.js'
import { type Endpoint, request } from './request.js'

/** Options of `Backend.mutate`. */
export interface BackendMutateOptions {
  /** The user who writes: `{ id, claims }`, as handlers get it. */
  readonly actor: NonNullable<ReadOptions['actor']>
  /**
   * Makes a repeated call return the first one's result instead of writing again, as when a job or
   * a tool call is retried. Up to 128 visible ASCII characters without quotes and commas. Default:
   * a new key, which only this call's own retries share.
   */
  readonly key?: string | undefined
  /**
   * Throws a {@link Refusal} if the server rejects the write for good. The handler of a `call`
   * mutation then passes the rejection on to its client, in place of having it retried.
   */
  readonly asRefusal?: boolean | undefined
}

const REJECTIONS = new Set([
  'CONFLICT',
  'INPUT_INVALID',
  'MUTATION_REFUSED',
  'RECORD_GONE',
  'TOPIC_FORBIDDEN',
  'WRITE_FORBIDDEN',
])

/** Returns other errors unchanged, since they may pass. */
function toRefusal(error: unknown): unknown {
  const isRejection = error instanceof TidewireError && REJECTIONS.has(error.code)
  return isRejection ? new Refusal(error.reason ?? error.code, error.cause) : error
}

/** Runs a declared mutation as a user. */
export async function mutate<Result>(
  endpoint: Endpoint,
  write: MutationRef<Result>,
  options: BackendMutateOptions,
): Promise<Result> {
  const { actor, key = crypto.randomUUID() }: Partial<BackendMutateOptions> = options ?? {}
  if (!actor)
    throw new TidewireError('DATA_INVALID', { cause: 'mutate needs the option actor, such as { id, claims }' })
  const written = request<{ result: unknown; row?: unknown }>(endpoint, {
    method: 'POST',
    path: `mutations/${encodeURIComponent(write.mutation)}/as`,
    headers: { 'idempotency-key': key },
    body: encodeInput({ actor, input: write.input }),
    expects: 'result',
  }).then(({ result, row }) => (row ?? result) as Result)
  return (write._options._names?.outcome(written) ?? written).catch((error: unknown) => {
    throw options.asRefusal ? toRefusal(error) : error
  })
}
