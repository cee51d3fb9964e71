/** The one call of a `send` function whose endpoint may not recognize a repeated request. */

import { isResponse } from '../util/platform.js'
import { readEndpoint } from './request.js'
import { invoke, isRedirect } from './send.js'
import type { AnyOptions, MutationHost, SendContextWithMutate } from './types.js'

/**
 * Calls `send` before it returns, and resolves with the result. It rejects with whatever `send`
 * throws, or with a `TidewireError` for a `Response` that is no success.
 */
export async function callOnce(
  { mutate }: MutationHost,
  name: string,
  options: AnyOptions,
  input: unknown,
): Promise<unknown> {
  // The key is not enumerable, because `send` may be a library's function that copies its options.
  const context = Object.defineProperty({ mutate }, 'key', {
    get() {
      const fix = 'set once: false if its endpoint recognizes a repeated request'
      throw new TypeError(`tidewire: the send function of ${name} has no key; ${fix}`)
    },
  })
  let result: unknown
  try {
    result = await invoke(name, options, input, context as SendContextWithMutate)
  } catch (error) {
    if (options.redirect === 'success' && isRedirect(error)) return undefined
    throw error
  }
  if (!isResponse(result)) return result
  const { done, no, later } = await readEndpoint(result, options, [])
  if (!done) throw no ?? later
  return done.result
}
