/** Puts the waiting writes of a client without `tidewire/local` into one request. */

import type { Columns } from '../definitions/tx.js'
import { parseName } from './keys.js'
import type { Changes } from './seen.js'
import type { AnyOptions } from './types.js'

export const MAX_BATCH = 250
/** The server takes 256 KiB. */
export const MAX_BATCH_BYTES = 262_000

interface Queued {
  readonly name: string
  readonly options: AnyOptions
  readonly key: string
  readonly input: unknown
  readonly before: Columns | undefined
  readonly _changes: Changes
  readonly _sentAt?: number | undefined
}

/**
 * Encodes the longest prefix of `writes` that can share a request. Only declared writes can: a
 * request has one timeout, and a call of a backend may need all of it.
 *
 * Each write but the first has a `rebase`, so the server stops at the first failure. The
 * application can then still cancel the later writes, and a merged write keeps its place.
 */
export function encodeBatch(writes: readonly Queued[]): object[] {
  const encoded: object[] = []
  let size = 0
  for (const [index, write] of writes.entries()) {
    const { key, name, input, before, options, _sentAt: sentAt } = write
    const earlier = writes.slice(0, index)
    if (options.send || !(options.write ?? options.steps)) break
    // Only its response says which columns a write with steps has changed.
    if (before && earlier.some((other) => other.options.steps)) break
    const entry = {
      key,
      name,
      input,
      before,
      ...(index > 0 && { rebase: rebaseOf(write, earlier) }),
      ...(sentAt && { sentAgoMs: Math.max(0, Date.now() - sentAt) }),
    }
    size += new TextEncoder().encode(JSON.stringify(entry)).length + 1
    if (size > MAX_BATCH_BYTES) break
    encoded.push(entry)
  }
  return encoded
}

function rebaseOf({ before = {}, _changes: changes }: Queued, earlier: readonly Queued[]): object {
  const [record = ''] = changes.keys()
  const from: Record<string, number> = {}
  for (const [index, other] of earlier.entries()) {
    for (const column in other._changes.get(record)) if (column in before) from[column] = index
  }
  return { ...parseName(record), from }
}
