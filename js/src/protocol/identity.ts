import { canonical } from '../util/checksum.js'

/**
 * The server's fingerprint of the claims that its rules read: `name:hash` pairs joined by commas.
 * Undefined if it has named none.
 */
export type Fingerprint = string | undefined

const parse = (fingerprint: string) =>
  new Map(fingerprint.split(',').map((pair) => pair.split(':') as [string, string]))

/**
 * Whether two fingerprints agree on every claim that both have. A deployment that makes a rule read
 * another claim therefore strands no pending write. If rules read only members of a claim, each has
 * a pair named `claim%00member%00hash`, and the claim may differ as long as these are the same.
 */
export function sameIdentity(a: Fingerprint, b: Fingerprint): boolean {
  if (!a || !b || a === b) return true
  const other = parse(b)
  const pairs = [...parse(a)]
  return pairs.every(([name, hash]) => {
    if ((other.get(name) ?? hash) === hash) return true
    const members = pairs.filter(([member]) => member.startsWith(`${name}%00`))
    return members.length > 0 && members.every(([member]) => other.has(member))
  })
}

// Claims that describe the token or the login rather than the user.
const VOLATILE = /^(exp|iat|nbf|jti|sid|fva|auth_time|nonce|at_hash|session_id|session_state|uti|aio|rh|amr|acr)$/

/** A JWT's claims, which are not verified. Undefined if the token is not a JWT. */
export function payloadOf(token: string | undefined): Readonly<Record<string, unknown>> | undefined {
  try {
    return JSON.parse(atob((token?.split('.')[1] ?? '').replace(/-/g, '+').replace(/_/g, '/')))
  } catch {
    return undefined
  }
}

/**
 * A JWT's subject and the claims in a fingerprint (all stable ones for `*` or none), for telling
 * tokens apart without the server. Nothing is verified. Undefined if the token is not a JWT.
 */
export function claimsOf(token: string | undefined, fingerprint?: Fingerprint): string | undefined {
  const claims = payloadOf(token)
  if (!claims) return undefined
  try {
    const names =
      fingerprint === undefined || parse(fingerprint).has('*')
        ? Object.keys(claims).filter((name) => !VOLATILE.test(name))
        : ['sub', ...parse(fingerprint).keys()].map(decodeURIComponent)
    return canonical(names.sort().map((name) => [name, claims[name]]))
  } catch {
    return undefined
  }
}
