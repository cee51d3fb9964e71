import { type Search, SessionChange } from './session-rules.js'

/** A session's members. express-session keeps its expiry in `cookie`. Messages are in `flash`. */
export type Session = Record<string, unknown>

/** What a request with a session is: an ordinary one, a page's refresh, or any other live one. */
export type Purpose = 'load' | 'refresh' | 'json'

/**
 * Applies the rules to the session of one request, whichever library keeps it. The library's hooks
 * call `load`, and ask `maySave`. The response calls `settle`, when it knows its page.
 */
export class SessionGuard {
  readonly purpose: Purpose
  readonly #url: string
  /** Returns the session as it is now. It is undefined until the application has loaded one. */
  #read: (() => Session | null | undefined) | undefined
  #before = '{}'
  #storedFlash: unknown
  /** It is undefined until `settle`. */
  #verdict: { readonly hasSecret: boolean; readonly body: Search | undefined } | undefined
  #deferred: { readonly session: Session; save(): Promise<void> } | undefined
  /** While a deferred save is under way, this resolves at its end. */
  saving: Promise<void> | undefined

  constructor(purpose: Purpose, url: string) {
    this.purpose = purpose
    this.#url = url
  }

  /** Notes the session as it was loaded, and hides its flash messages from a live request. */
  load(session: Session, read: () => Session | null | undefined): void {
    this.#read = read
    this.#before = jsonOf(session)
    if (this.purpose === 'load') return
    this.#storedFlash = session.flash
    delete session.flash
  }

  hasChanged(): boolean {
    return this.#read !== undefined && jsonOf(this.#read()) !== this.#before
  }

  /** Returns the flash messages to save: the hidden ones, and those that the request has added. */
  flashOf(session: Session): unknown {
    return hasMessage(session.flash) ? merged(this.#storedFlash, session.flash) : this.#storedFlash
  }

  /** Reports whether a live request saves its session. A refresh must have been settled. */
  maySave(session: Session): boolean {
    const change = this.#changeTo(session)
    if (this.purpose === 'json') return Boolean(change?.isMoreThanRenewal()) || hasMessage(session.flash)
    return !this.#verdict?.hasSecret && Boolean(change?.hasNewToken(this.#verdict?.body))
  }

  /** Whether a save has to wait for the page's body. */
  get isUndecided(): boolean {
    return this.purpose === 'refresh' && !this.#verdict
  }

  /** Leaves a save to `settle`, in place of any earlier one. It must not reject. */
  defer(session: Session, save: () => Promise<void>): void {
    this.#deferred = { session, save }
  }

  /**
   * Returns whether the request has consumed or issued a secret, and begins a deferred save if that
   * may be made. A response that is no page has no body to search. Only the first call decides.
   */
  settle(body?: Search): boolean {
    if (this.#verdict) return this.#verdict.hasSecret
    const change = body && this.#read && this.#changeTo(this.#read())
    const hasSecret = Boolean(
      change?.consumesSecret(body) || (this.purpose === 'refresh' && change?.issuesSecret(body)),
    )
    this.#verdict = { hasSecret, body }
    // A session that has been destroyed or has a new id must not come back under the old one.
    const deferred = this.#deferred?.session === this.#read?.() ? this.#deferred : undefined
    if (deferred && this.maySave(deferred.session)) {
      this.saving = deferred.save().then(() => {
        this.saving = undefined
      })
    }
    return hasSecret
  }

  #changeTo(session: Session | null | undefined): SessionChange | undefined {
    const after = jsonOf(session)
    return after === this.#before ? undefined : new SessionChange(this.#before, after, this.#url)
  }
}

/** A session that is not JSON counts as empty. Its library reports the error when it saves. */
function jsonOf(session: Session | null | undefined): string {
  try {
    return JSON.stringify({ ...session, cookie: undefined, flash: undefined })
  } catch {
    return '{}'
  }
}

/** Reading the messages of connect-flash leaves an empty object behind. */
const hasMessage = (flash: unknown): boolean =>
  flash && typeof flash === 'object' ? Object.values(flash).some(hasMessage) : Boolean(flash)

/** Joins lists of messages, which may be grouped by type. Any other value replaces the old one. */
function merged(stored: unknown, added: unknown): unknown {
  if (Array.isArray(stored) && Array.isArray(added)) return [...stored, ...added]
  const isGroups = (flash: unknown): flash is Session => Object(flash) === flash && !Array.isArray(flash)
  if (!isGroups(stored) || !isGroups(added)) return added
  const groups = Object.entries(added).map(([type, list]) => [type, merged(stored[type], list)])
  return { ...stored, ...Object.fromEntries(groups) }
}
