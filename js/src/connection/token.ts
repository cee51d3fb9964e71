import { TidewireError } from '../util/error.js'
import { escaped } from '../definitions/definitions.js'
import { warn } from '../util/warn.js'
import { SUBPROTOCOL } from '../protocol/frames.js'
import { createTimer } from '../util/timer.js'

/** What a token function gets. */
export interface TokenRequest {
  /** Aborts when the token is not needed any more, and after 10 s. */
  readonly signal: AbortSignal
}

/**
 * The credential. A text is used as it is and never replaced: when the server refuses it the user
 * is signed out. A function is called when a token is needed, at most one call at a time, and has
 * 10 s. It gives the token, or the response that holds it:
 *
 * ```ts
 * token: ({ signal }) => fetch('/token', { method: 'POST', signal })
 * ```
 *
 * A response with status 401, no token, or an error `new TidewireError('SOCKET_UNAUTHENTICATED')`
 * say that nobody is signed in. After any other failure the function is called again, with backoff.
 */
export type Token = string | ((request: TokenRequest) => TokenResult | Promise<TokenResult>)

type TokenResult = string | Response | null | undefined

const LIMIT_MS = 10_000

/**
 * Keeps the token: one for all dials until it expires, is refused, or fails to open a connection.
 */
export function createTokens(option: Token | undefined) {
  const renewable = typeof option === 'function'
  let current: string | undefined
  let newest: string | undefined // even if it is no longer used
  let expiresAt = Infinity // 0: the only credential there is was refused
  let refused: string | undefined
  let call: AbortController | undefined
  let next: Promise<string> // of the call

  async function ask(end: AbortController): Promise<string> {
    const token = await answer(option as Exclude<Token, string>, end)
    // Without a token the connection would be anonymous, which nobody asked for.
    if (!token) throw new TidewireError('SOCKET_UNAUTHENTICATED', { cause: 'nobody is signed in' })
    if (token === refused) throw unavailable('the token is refused again')
    // The user may have signed out meanwhile.
    if (call === end) {
      current = newest = token
      expiresAt = Infinity
    }
    return token
  }

  const self = {
    /** Whether another token can be had. */
    _renewable: renewable,
    /**
     * The one that a connection took last: it is of the user whom the server has named. Null when
     * it is refused, until the server has said whose the next one is.
     */
    _taken: undefined as string | null | undefined,

    /**
     * The token for a dial; undefined is an anonymous one. Rejects with SOCKET_UNAUTHENTICATED or
     * TOKEN_UNAVAILABLE.
     */
    async _take(): Promise<string | undefined> {
      const expired = Date.now() >= expiresAt
      if (renewable) return call || current === undefined || expired ? self._next() : current
      if (expired) throw new TidewireError('SOCKET_UNAUTHENTICATED')
      return option
    },

    /** The newest token, if there is one without asking. */
    _peek: () => (renewable ? newest : option),

    /** Asks the provider, or joins the call in flight. */
    _next(): Promise<string> {
      if (!call) {
        const mine = (call = new AbortController())
        next = Promise.resolve()
          .then(() => ask(mine))
          .finally(() => {
            if (call === mine) call = undefined
          })
      }
      return next
    },

    /** The server took token; it is good for so long. Absent: it does not expire. */
    _accepted(token: string | undefined, expiresInMs: number | undefined): void {
      self._taken = token
      if (renewable && token !== current) return // a newer one is on its way
      expiresAt = Date.now() + (expiresInMs ?? Infinity)
    },

    /** The server refused token. Returns false when there is no way to another. */
    _refused(token: string | undefined): boolean {
      refused = token
      if (token === self._taken) self._taken &&= null
      if (current === token) current = undefined
      if (!renewable) expiresAt = 0
      return renewable
    },

    /** Dials end before they open. The next one asks for another token. */
    _lost(): void {
      current = undefined
    },

    /** The application wants another try. */
    _reset(): void {
      refused = undefined
      if (!renewable) expiresAt = Infinity
    },

    /** Somebody else may be there: no token from before, and no call, counts any more. */
    _forget(): void {
      const gone = call
      self._taken = null
      call = current = newest = undefined
      gone?.abort()
      self._reset()
    },
  }
  return self
}

/** What the application's function answers, as text. */
async function answer(ask: Exclude<Token, string>, end: AbortController): Promise<string | undefined> {
  const { signal } = end
  const timer = createTimer()
  const ended = new Promise<never>((_, reject) => {
    // When it aborts earlier nobody waits for the answer.
    signal.addEventListener('abort', () => reject(unavailable('no token within 10 s')))
    timer._set(LIMIT_MS, () => end.abort())
  })
  try {
    return await Promise.race([ended, Promise.resolve(ask({ signal })).then(read)])
  } catch (error) {
    throw error instanceof TidewireError ? error : unavailable(String(error))
  } finally {
    timer._clear()
  }
}

const unavailable = (cause: string) => new TidewireError('TOKEN_UNAVAILABLE', { cause })

async function read(token: TokenResult): Promise<string | undefined> {
  if (!token || typeof token === 'string') return token ?? undefined
  const { status, ok } = token
  if (status === 401) return
  const text = ok ? (await token.text()).trim() : status ? `status ${status}` : String(token)
  if (token.type === 'opaqueredirect' || (token.redirected && text[0] === '<')) {
    const error = new TidewireError('SOCKET_UNAUTHENTICATED', { cause: 'redirected to a login page' })
    warn('the token request', error)
    throw error
  }
  if (text[0] === '{') {
    const { access_token, token = access_token } = JSON.parse(text)
    if (token === null || typeof token === 'string') return token
    throw unavailable('the JSON has no token or access_token')
  }
  // Also an error page, or the page of a login, with status 200.
  if (/^[<{["]|\s/.test(text)) throw unavailable(`no token, but ${text.slice(0, 40)}`)
  return text
}

/** The subprotocols to offer: browsers cannot set headers, so the credential is one of them. */
export function subprotocols(token: string | undefined): string[] {
  return token === undefined ? [SUBPROTOCOL] : [SUBPROTOCOL, `tidewire.token.${escaped(token, /[^\w.-]/gu, '%')}`]
}

export type Tokens = ReturnType<typeof createTokens>
