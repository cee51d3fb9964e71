import type { LinkedClient } from '../client/client.js'
import type { Connection } from '../connection/types.js'
import { claimsOf, type Fingerprint, payloadOf } from '../protocol/identity.js'
import { checksum } from '../util/checksum.js'
import { deviceStorage, tabStorage } from '../util/platform.js'
import { kept, recalled } from './disk.js'
import { storageOf } from './storage.js'
import type { LocalOptions } from './types.js'

/** Who makes a write: the user (empty if anonymous), and the claims that the server reads. */
export interface Author {
  readonly user: string
  readonly identity?: Fingerprint
  /** A hash of those claims in the token, which recognizes another author's token offline. */
  readonly claims?: string | undefined
  /** The issuer of the token, and what the server puts before a `sub` of it to name the user. */
  readonly naming?: { readonly issuer: unknown; readonly prefix: string } | undefined
  /** Since when the server has named nobody else on this device. */
  readonly since?: number
  /** Nothing says that this user is still there, except that they were the last one. */
  readonly assumed?: true
}

/** The token and the server have this long to name the user, before stored results are shown. */
const PATIENCE_MS = 1000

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
 * Decides who the author of new writes is. The server has the last word. Before it come the option
 * `user` and the token. Without those, the last author of this tab, or else of this device, is
 * assumed, and the writes are marked until `_vouches` can judge them.
 */
export class Identity {
  /** The author whom the server named last, perhaps to an earlier page. */
  _last: Author | undefined
  /**
   * Whose word on the user is due. `token` becomes `server` when the token function has ended, and
   * both become `nobody` a second after the first dial.
   */
  _awaited: 'token' | 'server' | 'nobody'
  readonly #connection: Connection
  readonly #options: LocalOptions
  readonly #anonymous: boolean
  readonly #usesCookies: boolean
  readonly #openedAt = Date.now()
  readonly #key: string
  readonly #firstPerson: object
  #confirmedPerson: object | undefined

  /** `loaded` is called when the last author has been read from the application's own storage. */
  constructor({ _context, _options: { url, token } }: LinkedClient, options: LocalOptions, loaded: () => void) {
    this.#connection = _context.connection
    this.#options = options
    this.#anonymous = token === undefined
    this.#usesCookies = token === ''
    this._awaited = this.#connection.tokens._renewable ? 'token' : 'server'
    this.#key = `tidewire:author ${url}`
    this.#firstPerson = this.#connection.person
    // Earlier clients stored only the user, with their persisted queries.
    const [user] = recalled(`tidewire ${url}`)
    const device =
      parse(tolerant(() => deviceStorage()[this.#key])) ?? (typeof user === 'string' ? { user } : undefined)
    const tab = parse(tolerant(() => tabStorage()[this.#key]))
    this._last = device && (tab ?? device)
    if (!device && options.storage) this.#load(loaded).catch(() => {})
  }

  async #load(loaded: () => void): Promise<void> {
    const author = parse(await storageOf(this.#options)?.get(this.#key))
    if (!author || this.#confirmedPerson || this.#connection.person !== this.#firstPerson) return
    this._last = author
    loaded()
  }

  /** Follows the first dial, and calls `changed` after its token and after its first second. */
  _watch(changed: () => void): void {
    const advance = (next: 'server' | 'nobody') => () => {
      if (this._awaited !== 'nobody') this._awaited = next
      if (!this.#confirmedPerson) changed()
    }
    const stop = this.#connection.state.subscribe(({ status }) => {
      if (status !== 'connecting') return
      stop()
      // A client that has no last user and no storage to find one in needs no timer.
      if (!this._last && !this.#options.storage) return advance('nobody')()
      setTimeout(advance('nobody'), PATIENCE_MS)
      this.#connection.tokens._take().then(advance('server'), advance('server'))
    })
  }

  /** Whether the server has named the current user, so that writes may be sent. */
  get _confirmed(): boolean {
    return this.#confirmedPerson === this.#connection.person
  }

  /** Takes the author from the connection, and remembers it for the next page. */
  _confirm(): Author {
    const { person, me, identity } = this.#connection
    const user = me?.actor ?? ''
    const { iss: issuer, sub } = payloadOf(this.#connection.tokens._peek()) ?? {}
    const isSubject = typeof sub === 'string' && user.endsWith(sub)
    const naming = isSubject ? { issuer, prefix: user.slice(0, -sub.length) } : undefined
    const since = user === this._last?.user ? (this._last.since ?? 0) : Date.now()
    const author = { user, identity, claims: this.#hash(identity), naming, since }
    this.#confirmedPerson = person
    this.#remember(author)
    return author
  }

  /**
   * Whether a write that was made at some time for an assumed user is theirs. Undefined until the
   * server has named that user. A cookie may have been anybody's before this page opened.
   */
  _vouches(user: string, at: number): boolean | undefined {
    if (!this._confirmed || user !== this._last?.user) return undefined
    return at >= Math.max(this._last.since ?? 0, this.#usesCookies ? this.#openedAt : 0)
  }

  /** Asks the server who the user is. An anonymous client need not. */
  _request(): void {
    if (this.#anonymous) this.#confirmedPerson = this.#connection.person
    else this.#connection.connectUnlessStopped()
  }

  _forget(): void {
    this.#remember(undefined)
  }

  /** The user according to the application. Its function may throw, as a locked keychain does. */
  #declared(): string | undefined {
    const { user } = this.#options
    if (this.#anonymous) return ''
    return (
      (typeof user === 'function' ? tolerant(user) : this.#connection.person === this.#firstPerson && user) || undefined
    )
  }

  /** The user according to the token, if the server is known to name users by such tokens. */
  #subject(): string | undefined {
    const { iss, sub } = payloadOf(this.#connection.tokens._peek()) ?? {}
    const naming = this._last?.naming
    return naming && naming.issuer === iss && typeof sub === 'string' ? naming.prefix + sub : undefined
  }

  /** Whether the token has the claims of an author. Undefined if that cannot be told. */
  #hasClaimsOf({ identity, claims }: Author): boolean | undefined {
    const own = this.#hash(identity)
    return own && claims ? own === claims : undefined
  }

  /** Whether the application or the token says that an author is there. Undefined: neither does. */
  _recognizes(author: Author): boolean | undefined {
    // The server may know a client without a token by its cookies.
    const user = this.#anonymous && author.user ? undefined : (this.#declared() ?? this.#subject())
    return user === undefined ? this.#hasClaimsOf(author) : user === author.user
  }

  /**
   * The author without the server's word, if any. The last one is only assumed once waiting for the
   * server is pointless: a new tab may belong to another user or tenant.
   */
  _assume(offline: boolean): Author | undefined {
    const last = this._last
    const user = this.#declared()
    if (user !== undefined && (user !== last?.user || !last.identity)) return { user }
    if (!offline || !last?.user || this.#connection.person !== this.#firstPerson) return undefined
    const subject = user ?? this.#subject()
    if (subject !== undefined && subject !== last.user) return { user: subject }
    if (this.#hasClaimsOf(last) === false) return undefined
    return this._recognizes(last) ? last : { ...last, assumed: true }
  }

  #hash(identity = ''): string | undefined {
    const claims = claimsOf(this.#connection.tokens._peek(), identity)
    return claims && checksum(claims).toString(16)
  }

  #remember(author: Author | undefined): void {
    this._last = author
    const key = this.#key
    const text = author?.user ? JSON.stringify(author) : undefined
    tolerant(() => (text ? tabStorage().setItem(key, text) : tabStorage().removeItem(key)))
    if (kept(key, text)) return
    const storage = storageOf(this.#options)
    Promise.resolve(tolerant(() => (text ? storage?.set(key, text) : storage?.delete(key)))).catch(() => {})
  }
}
