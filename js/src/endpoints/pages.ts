// Adds the script and the ticket to HTML pages. spec/adapters.md has the rules.
import { Buffer } from 'node:buffer'
import * as zlib from 'node:zlib'
import type { ResponseHeaders } from './headers.js'

export const SCRIPT_PATH = '/_tidewire.js'
/** The value of `Tidewire-Live` with which the script fetches its page again. */
export const REFRESH = 'page'
/** With these, a refresh could get status 304, which has no page. */
export const CONDITIONS = ['if-none-match', 'if-modified-since']

const SCRIPT_MS = 3_600_000
const SCRIPT_TIMEOUT_MS = 1000
const MAX_BYTES = 16 << 20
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
  const isHtml = /^text\/html/i.test(headers.get('content-type') ?? '')
  return status === 200 && isHtml && !/^attachment/i.test(headers.get('content-disposition') ?? '')
}

export const isRedirect = (status: number): boolean => status >= 300 && status < 400 && status !== 304

/** A response that is a page. */
export interface Page {
  /** Returns its body with the script and a ticket, in its own content encoding. */
  withTicket(ticket: string): Uint8Array<ArrayBuffer>
}

/** The pages of one application. */
export class Pages {
  readonly #url: string
  readonly #publicUrl: string
  #script: { readonly text: string; readonly keptUntil: number } | undefined

  constructor(url: string, publicUrl: string) {
    this.#url = url
    this.#publicUrl = publicUrl
  }

  /** Returns the page in a body, or undefined if that is a fragment or cannot be decoded. */
  read(body: Uint8Array, headers: ResponseHeaders): Page | undefined {
    const [decode, encode] = CODINGS[headers.get('content-encoding') ?? 'identity'] ?? []
    let html: string
    try {
      // Latin-1 keeps each byte, whatever the page's encoding is.
      html = Buffer.from(decode?.(body, { maxOutputLength: MAX_BYTES }) ?? []).toString('latin1')
    } catch {
      return undefined
    }
    const head = /<head(\s[^>]*)?>/i.exec(html)
    const end = html.search(/<\/head>/i)
    if (!head || !encode || end < head.index) return undefined
    const start = head.index + head[0].length
    const script = `<script src="${SCRIPT_PATH}"${nonceOf(headers)}></script>`
    const url = this.#publicUrl.replace(/[^ -~]|[&"<]/gu, (character) => `&#${character.codePointAt(0)};`)
    return {
      withTicket(ticket) {
        const meta = `<meta name="tidewire" content="${ticket}" data-url="${url}">`
        const page = html.slice(0, start) + script + html.slice(start, end) + meta + html.slice(end)
        return new Uint8Array(encode(Buffer.from(page, 'latin1')))
      },
    }
  }

  /** Returns the response for {@link SCRIPT_PATH}. It never rejects. */
  async script(): Promise<Response> {
    const now = performance.now()
    if (!this.#script || now > this.#script.keptUntil) {
      const text = (await this.#fetchScript().catch(() => undefined)) ?? this.#script?.text
      this.#script = text ? { text, keptUntil: now + SCRIPT_MS } : undefined
    }
    if (!this.#script) return new Response(null, { status: 503, headers: { 'cache-control': 'no-store' } })
    const headers = { 'content-type': 'text/javascript; charset=utf-8', 'cache-control': 'public, max-age=3600' }
    return new Response(this.#script.text, { headers })
  }

  async #fetchScript(): Promise<string | undefined> {
    const signal = AbortSignal.timeout(SCRIPT_TIMEOUT_MS)
    const response = await fetch(`${this.#url.replace(/\/$/, '')}/v1/page.js`, { signal, cache: 'no-store' })
    const text = await response.text()
    return response.ok && response.headers.get('content-type')?.includes('javascript') ? text : undefined
  }
}

/** Returns the attribute for the first nonce that a response's policy has for scripts. */
function nonceOf(headers: ResponseHeaders): string {
  const policy = headers.get('content-security-policy') ?? ''
  const find = (directive: string) => new RegExp(`${directive}[^;,]*?'nonce-([\\w+/=-]+)'`).exec(policy)?.[1]
  const nonce = find('script-src') ?? find('default-src')
  return nonce ? ` nonce="${nonce}"` : ''
}
