// Signatures as https://www.standardwebhooks.com specifies them.
import { TidewireError } from '../util/error.js'

const TOLERANCE_SECONDS = 300
const MIN_SECRET_BYTES = 16
const BASE64_PREFIX = 'whsec_'

/** The signature headers of a request. */
export interface Signed {
  readonly id: string
  readonly timestamp: string
  readonly signatures: readonly string[]
}

/** Imports secrets as the server does: base64 after `whsec_`, and any other as UTF-8. */
export async function importSecrets(secret: string | readonly string[] | undefined): Promise<CryptoKey[]> {
  const secrets = [secret ?? []].flat().filter(Boolean)
  if (!secrets.length) throw invalidSecret("is missing; pass the server's app.secret to createBackend")
  const algorithm = { name: 'HMAC', hash: 'SHA-256' }
  return Promise.all(
    secrets.map(decode).map((bytes) => crypto.subtle.importKey('raw', bytes, algorithm, false, ['sign'])),
  )
}

function decode(secret: string): Uint8Array<ArrayBuffer> {
  let bytes = new TextEncoder().encode(secret)
  if (secret.startsWith(BASE64_PREFIX)) {
    try {
      bytes = Uint8Array.from(atob(secret.slice(BASE64_PREFIX.length)), (character) => character.charCodeAt(0))
    } catch {
      throw invalidSecret(`begins with ${BASE64_PREFIX}, and the rest is not base64`)
    }
  }
  if (bytes.length < MIN_SECRET_BYTES) throw invalidSecret(`has fewer than ${MIN_SECRET_BYTES} bytes`)
  return bytes
}

function invalidSecret(problem: string): TidewireError {
  return new TidewireError('CONFIG_INVALID', { cause: `the handler's secret ${problem}` })
}

/** Returns undefined unless all three headers are present. */
export function signedOf(headers: Headers): Signed | undefined {
  const id = headers.get('webhook-id')
  const timestamp = headers.get('webhook-timestamp')
  const signatures = headers.get('webhook-signature')?.split(' ')
  return id && timestamp && signatures ? { id, timestamp, signatures } : undefined
}

/** Reports whether the timestamp is within five minutes of the clock, in either direction. */
export function isRecent({ timestamp }: Signed): boolean {
  return /^\d+$/.test(timestamp) && Math.abs(Date.now() / 1000 - Number(timestamp)) <= TOLERANCE_SECONDS
}

/** Reports whether any key made any of the signatures. */
export async function verify(keys: readonly CryptoKey[], signed: Signed, body: Blob): Promise<boolean> {
  const content = await new Blob([`${signed.id}.${signed.timestamp}.`, body]).arrayBuffer()
  for (const key of keys) {
    // One HMAC for each key, so that a long list of signatures does not multiply the work.
    const mac = new Uint8Array(await crypto.subtle.sign('HMAC', key, content))
    const expected = `v1,${btoa(String.fromCharCode(...mac))}`
    if (signed.signatures.some((signature) => equalInConstantTime(expected, signature))) return true
  }
  return false
}

function equalInConstantTime(expected: string, given: string): boolean {
  let difference = expected.length ^ given.length
  for (let i = 0; i < expected.length; i++) difference |= expected.charCodeAt(i) ^ given.charCodeAt(i)
  return difference === 0
}
