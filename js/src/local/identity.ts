import type { LinkedClient } from '../client.js'
import { checksum } from '../query/checksum.js'
import type { Connection } from '../socket/connection.js'
import { claimsOf, type Fingerprint } from '../socket/identity.js'
import { kept, recalled } from './disk.js'
import { storageOf } from './storage.js'
import type { LocalOptions } from './types.js'

/** Who makes a write: the user (empty if anonymous), and the claims that the server reads. */
export interface Author {
  readonly user: string
  readonly identity?: Fingerprint
  /** A hash of those claims in the token, which recognizes another author's token offline. */
  readonly claims?: string | undefined
}

function parse(text: unknown): Author | undefined {
  try {
    const author = JSON.parse(text as string)
    return typeof author.user === 'string' && typeof (author.identity ?? '') === 'string' ? author : undefined
  } catch {
    return undefined
  }
}

/** Uses storage that may be missing, forbidden or full. */
function tolerant<T>(access: () => T): T | undefined {
  try {
    return access()
  } catch {
    return undefined
  }
}

/**
 * Decides who the author of new writes is. The server has the last word. Until it is reached, the
 * last author of this tab, or else of this device, is assumed.
 */
export class Identity {
  /** The author whom the server named last, perhaps to an earlier page. */
  _last: Author | undefined
  readonly #connection: Connection
  readonly #options: LocalOptions
  readonly #anonymous: boolean
  readonly #key: string
  readonly #firstPerson: object
  #confirmedPerson: object | undefined

  /** `loaded` is called when the last author has been read from the application's own storage. */
  constructor({ _link, _options: { url, token } }: LinkedClient, options: LocalOptions, loaded: () => void) {
    this.#connection = _link._connection
    this.#options = options
    this.#anonymous = token === undefined
    this.#key = `tidewire:author ${url}`
    this.#firstPerson = this.#connection._person
    // Earlier clients stored only the user, with their persisted queries.
    const [user] = recalled(`tidewire ${url}`)
    const device = parse(tolerant(() => localStorage[this.#key])) ?? (typeof user === 'string' ? { user } : undefined)
    const tab = parse(tolerant(() => sessionStorage[this.#key]))
    this._last = device && (tab ?? device)
    if (!device && options.storage) this.#load(loaded).catch(() => {})
  }

  async #load(loaded: () => void): Promise<void> {
    const author = parse(await storageOf(this.#options)?.get(this.#key))
    if (!author || this.#confirmedPerson || this.#connection._person !== this.#firstPerson) return
    this._last = author
    loaded()
  }

  /** Whether the server has named the current user, so that writes may be sent. */
  get _confirmed(): boolean {
    return this.#confirmedPerson === this.#connection._person
  }

  /** Takes the author from the connection, and remembers it for the next page. */
  _confirm(): Author {
    const { _person, _me, _identity: identity } = this.#connection
    const author = { user: _me?.actor ?? '', identity, claims: this.#hash(identity) }
    this.#confirmedPerson = _person
    this.#remember(author)
    return author
  }

  /** Asks the server who the user is. An anonymous client need not. */
  _request(): void {
    if (this.#anonymous) this.#confirmedPerson = this.#connection._person
    else this.#connection._use()
  }

  _forget(): void {
    this.#remember(undefined)
  }

  /** The user according to the application. Its function may throw, as a locked keychain does. */
  _declared(): string | undefined {
    const { user } = this.#options
    if (this.#anonymous) return ''
    return (
      (typeof user === 'function' ? tolerant(user) : this.#connection._person === this.#firstPerson && user) ||
      undefined
    )
  }

  /**
   * The author without the server's word, if any. The last one is only assumed once waiting for the
   * server is pointless: a new tab may belong to another user or tenant.
   */
  _assume(offline: boolean): Author | undefined {
    const last = this._last
    const user = this._declared()
    if (user !== undefined && (user !== last?.user || !last.identity)) return { user }
    if (!offline || !last?.user || this.#connection._person !== this.#firstPerson) return undefined
    const claims = this.#hash(last.identity)
    return claims && last.claims && claims !== last.claims ? undefined : last
  }

  #hash(identity = ''): string | undefined {
    const claims = claimsOf(this.#connection._tokens._peek(), identity)
    return claims && checksum(claims).toString(16)
  }

  #remember(author: Author | undefined): void {
    this._last = author
    const key = this.#key
    const text = author?.user ? JSON.stringify(author) : undefined
    tolerant(() => (text ? sessionStorage.setItem(key, text) : sessionStorage.removeItem(key)))
    if (kept(key, text)) return
    const storage = storageOf(this.#options)
    Promise.resolve(tolerant(() => (text ? storage?.set(key, text) : storage?.delete(key)))).catch(() => {})
  }
}
