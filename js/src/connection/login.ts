import { randomId } from '../util/id.js'

/**
 * Names the present login of a page, for servers that ask the application whose cookie it is and
 * cache the answer. What is behind a cookie can change while the cookie stays, so a server asks
 * again for a name that it has not seen. Reconnects repeat the name, and get the cached answer.
 */
export function createLogin(usesCookies: boolean) {
  let id = randomId()
  let serverAsks = false
  return {
    /** Whether the last server identified clients by their cookies. */
    get _cached(): boolean {
      return serverAsks
    },
    _welcomed(cookies: boolean | undefined): void {
      serverAsks = !!cookies
    },
    /** The user, or their claims, may have changed. */
    _renew(): void {
      id = randomId()
    },
    /** The subprotocols that carry the name. A server ignores those that it does not know. */
    _protocols: (token: string | undefined): string[] =>
      usesCookies || serverAsks || token === undefined ? [`tidewire.login.${id}`] : [],
  }
}
