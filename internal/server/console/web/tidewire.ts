/**
 * The client as a server serves it, at /tidewire.js: it knows where it came from.
 */
import { type ClientOptions, type ClientWithStreams, createClient as create } from 'tidewire'

export * from 'tidewire'

const own = new URL(import.meta.url)

/**
 * Makes a client. Without `url` it speaks with the server that this module came from, and `key` in
 * the module's address is its token.
 */
export function createClient(options: Partial<ClientOptions> = {}): ClientWithStreams {
  const { url } = options
  return create(url ? { ...options, url } : { token: own.searchParams.get('key') ?? undefined, ...options, url: new URL('v1/socket', own) })
}
