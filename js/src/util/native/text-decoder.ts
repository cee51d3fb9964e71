/**
 * React Native adds no `TextDecoder`; only Expo does. In the native build, the package's own uses
 * of that name refer to this file's export. The application's globals do not change.
 */

// These patterns match percent-encoded UTF-8. The second byte of a character has a narrower range
// where that excludes overlong forms, surrogates and code points above U+10FFFF.
const NEXT = '%[89ab].'
const TWO_OF_THREE = `%e0%[ab].|%ed%[89].|%e[1-9abcef]${NEXT}`
const TWO_OF_FOUR = `%f0%[9ab].|%f4%8.|%f[1-3]${NEXT}`
const ALL_BUT_LAST = `%c[2-9a-f]|%d.|${TWO_OF_THREE}|(?:${TWO_OF_FOUR})${NEXT}`
const WHOLE = `%[0-7].|(?:${ALL_BUT_LAST})${NEXT}`
const UNFINISHED = `${ALL_BUT_LAST}|${TWO_OF_FOUR}|%e.|%f[0-4]`

/** Decodes UTF-8 as `TextDecoder` does, except that it keeps a byte order mark. */
export class Utf8Decoder {
  /** The percent-encoded bytes of a character that the next call will finish. */
  #unfinished = ''

  decode(bytes: Uint8Array, { stream = false } = {}): string {
    let encoded = this.#unfinished
    for (const byte of bytes) encoded += `%${byte.toString(16).padStart(2, '0')}`
    this.#unfinished = stream ? (new RegExp(`(?:${UNFINISHED})$`).exec(encoded)?.[0] ?? '') : ''
    const finished = encoded.slice(0, encoded.length - this.#unfinished.length)
    const character = new RegExp(`(${WHOLE})|${UNFINISHED}|%..`, 'g')
    return finished.replace(character, (_, whole?: string) => (whole ? decodeURIComponent(whole) : '\ufffd'))
  }
}

export const TextDecoder = globalThis.TextDecoder ?? Utf8Decoder
