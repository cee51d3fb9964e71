/** The one call of a `send` function whose mutation has `once`. */
import type { Client } from '../client.js'
import { isResponse } from '../platform.js'
import { randomId } from '../socket/id.js'
import { readEndpoint } from './request.js'
import { isRedirect } from './send.js'
import type { AnyOptions } from './types.js'

/**
 * Calls `send` before it returns, and resolves with the result. It rejects with whatever `send`
 * throws, or with a `TidewireError` for a `Response` that is no success.
 */
export async function callOnce({ mutate }: Client, options: AnyOptions, input: unknown): Promise<unknown> {
  let result: unknown
  try {
    result = await options.send?.(input, { key: randomId(), mutate })
  } catch (error) {
    if (options.redirect === 'success' && isRedirect(error)) return undefined
    throw error
  }
  if (!isResponse(result)) return result
  const { done, no, later } = await readEndpoint(result, [])
  if (!done) throw no ?? later
  return done.result
}
