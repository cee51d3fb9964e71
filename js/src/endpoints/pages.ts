// Adds the script and the ticket to HTML pages. spec/adapters.md has the rules.
import { Buffer } from 'node:buffer'
import * as zlib from 'node:zlib'
// The script is part of the code, since an application's bundler would leave a file behind.
import script from '../../../internal/node/pagescript/dist/page.js?raw'
import { isAttachment, type ResponseHeaders } from './headers.js'
import type { Answer } from './registrar.js'

/** The value of `Tidewire-Live` with which the script fetches its page again. */
export const REFRESH = 'page'
/** The response to a request for the script. */
export const SCRIPT = {
  body: script,
  headers: { 'content-type': 'text/javascript; charset=utf-8', 'cache-control': 'public, max-age=3600' },
}

const SCRIPT_PATH = '/_tidewire/script'
const MAX_BYTES = 16 << 20
const MAX_STRAY_TAGS = 10
const MAX_LOGGED_ROUTES = 100
const DOCUMENT = /^(?:\xef\xbb\xbf)?\s*</
/** This matches a comment, an element whose text may look like tags, or a tag with its name. */
const TOKEN =
  /<!--.*?(?:-->|$)|<script\b.*?(?:<\/script|$)|<textarea\b.*?(?:<\/textarea|$)|<([!a-z][^\s/>]*)(?:[^>=]+|=\s*"[^"]*"|=\s*'[^']*'|=)*(?:>|$)/gis
const NONCES = ['script-src-elem', 'script-src', 'default-src'].map(
  (directive) => new RegExp(`(?:^|[;,])\\s*${directive}\\s[^;,]*?'nonce-([\\w+/=-]+)'`, 'i'),
)
const FAST_BROTLI = { params: { [zlib.constants.BROTLI_PARAM_QUALITY]: 4 } }

type Decode = (body: Uint8Array, options: { maxOutputLength: number }) => Uint8Array
const CODINGS: Record<string, readonly [Decode, (body: Uint8Array) => Uint8Array] | undefined> = {
  identity: [(body) => body, (body) => body],
  gzip: [zlib.gunzipSync, zlib.gzipSync],
  deflate: [zlib.inflateSync, zlib.deflateSync],
  br: [zlib.brotliDecompressSync, (body) => zlib.brotliCompressSync(body, FAST_BROTLI)],
  zstd: [zlib.zstdDecompressSync, zlib.zstdCompressSync],
}

/** Reports whether a response may be a page, which its body then decides. */
export function mayBePage(status: number, headers: ResponseHeaders): boolean {
  return status === 200 && /^text\/html/i.test(headers.get('content-type') ?? '') && !isAttachment(headers)
}

export const isRedirect = (status: number): boolean => status >= 300 && status < 400 && status !== 304

/** A response that is a page. */
export interface Page {
  /** Reports whether its body has a text in UTF-8. It works without `this`. */
  has(text: string): boolean
  /**
   * Returns its body with the script and a ticket, in its own content encoding. `mount` is the path
   * at which the request has reached the adapter.
   */
  withTicket(answer: Answer, mount: string): Uint8Array<ArrayBuffer>
}

/** The options of `liveEndpoints` that concern pages. */
interface PagesOptions {
  readonly publicUrl: string
  readonly root: string | undefined
  readonly cachedPages: readonly string[]
}

/** The pages of one application. */
export class Pages {
  /** It is escaped for an attribute, in any encoding. */
  readonly #publicUrl: string
  /** Where browsers find the script, if the option `root` says that. */
  readonly #scriptPath: string | undefined
  readonly #cachedPages: readonly string[]
  readonly #loggedRoutes = new Set<string>()

  constructor({ publicUrl, root, cachedPages }: PagesOptions) {
    this.#publicUrl = publicUrl.replace(/[^ -~]|[&"<]/gu, (character) => `&#${character.codePointAt(0)};`)
    this.#scriptPath = root ? scriptPathBelow(root) : undefined
    this.#cachedPages = cachedPages
  }

  /** Reports whether a path is the script's. A proxy or a router may have removed the root. */
  isScript(path: string): boolean {
    return path === SCRIPT_PATH || path === this.#scriptPath
  }

  /** Returns the page in a body, or undefined for a fragment and for what cannot be read. */
  read(body: Uint8Array, headers: ResponseHeaders): Page | undefined {
    const coding = CODINGS[headers.get('content-encoding') ?? 'identity']
    if (!coding || body.length > MAX_BYTES) return undefined
    const [decode, encode] = coding
    let html: string
    let start: number
    try {
      // Latin-1 keeps each byte, whatever the page's encoding is.
      html = Buffer.from(decode(body, { maxOutputLength: MAX_BYTES })).toString('latin1')
      // A tag with millions of attributes exhausts the stack of the regular expression.
      start = placeOfScript(html)
    } catch {
      return undefined
    }
    if (!start) return undefined
    return {
      has: (text) => html.includes(Buffer.from(text).toString('latin1')),
      withTicket: ({ ticket, watch }, mount) => {
        const tag = `<script src="${this.#scriptPath ?? scriptPathBelow(mount)}"${nonceOf(headers)}></script>`
        const watching = watch ? ` data-watch="${watch}"` : ''
        const meta = `<meta name="tidewire" content="${ticket}" data-url="${this.#publicUrl}"${watching}>`
        return new Uint8Array(encode(Buffer.from(html.slice(0, start) + tag + html.slice(start) + meta, 'latin1')))
      },
    }
  }

  /** Reports whether a page is left to shared caches, and logs its route the first time. */
  leavesToCaches(headers: ResponseHeaders, path: string, route: string): boolean {
    if (!isShared(headers) || this.#cachedPages.some((prefix) => path.startsWith(prefix))) return false
    if (this.#loggedRoutes.size < MAX_LOGGED_ROUTES && !this.#loggedRoutes.has(route)) {
      this.#loggedRoutes.add(route)
      const fix = 'to make it live, list its path in the option cachedPages'
      console.warn(`tidewire: the page ${route} is not live, because shared caches may keep it; ${fix}`)
    }
    return true
  }
}

/**
 * Returns the index after the first run of the tags `!doctype`, `html` and `head`, or 0 for a
 * fragment. In `<br><!doctype html><!-- <head> --><html><p>`, that is the index of `<p>`.
 */
function placeOfScript(html: string): number {
  if (!DOCUMENT.test(html)) return 0
  let place = 0
  let strays = 0
  for (const { 0: token, 1: name = '', index } of html.matchAll(TOKEN)) {
    if (token.startsWith('<!--')) continue
    if (/^head$/i.test(name)) return index + token.length
    if (/^(!doctype|html)$/i.test(name)) place = index + token.length
    else if (place || strays === MAX_STRAY_TAGS) break
    else strays++
  }
  return place
}

/**
 * Returns the script's path below a root, which may come from the request. So the result has no
 * markup, and cannot begin with `//` or `/\`, which would name another origin.
 */
const scriptPathBelow = (root: string): string =>
  `/${root}${SCRIPT_PATH}`.replace(/\/+/g, '/').replace(/[^\w%/]+/g, encodeURIComponent)

/** Returns the attribute for the first nonce that a response's policies have for scripts. */
function nonceOf(headers: ResponseHeaders): string {
  for (const name of ['content-security-policy', 'content-security-policy-report-only']) {
    const policy = headers.get(name) ?? ''
    const nonce = NONCES.map((directive) => directive.exec(policy)?.[1]).find(Boolean)
    if (nonce) return ` nonce="${nonce}"`
  }
  return ''
}

/** Reports whether a shared cache may answer with a response without asking the application. */
function isShared(headers: ResponseHeaders): boolean {
  const control = headers.get('cache-control')?.toLowerCase()
  if (!control || /\b(private|no-cache|no-store)\b/.test(control)) return false
  const sharedAge = /\bs-maxage="?(\d+)/.exec(control)
  const age = sharedAge ?? (/\bpublic\b/.test(control) ? /\bmax-age="?(\d+)/.exec(control) : null)
  return Number(age?.[1]) > 0
}
