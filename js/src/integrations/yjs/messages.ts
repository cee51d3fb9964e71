// The messages of the Hocuspocus protocol. Each is an address, a type and its content. A number is
// unsigned LEB128, and a string or a byte array follows its length.

export const SYNC = 0
export const AWARENESS = 1
export const AUTH = 2
export const STATELESS = 5
export const CLOSE = 7
export const STATUS = 8

// The steps of SYNC.
export const VECTOR = 0
export const DIFFERENCE = 1
export const UPDATE = 2

// The steps of AUTH.
export const TOKEN = 0
export const DENIED = 1
export const GRANTED = 2

// The codes with which the server ends a socket, or one of its documents.
export const DISCONNECTED = 1008
export const RESEND = 4205
export const UNAUTHORIZED = 4401
export const FORBIDDEN = 4403
export const UNREADABLE = 4422

export const MAX_EDITOR_VERSION = 0x7fff_ffff

let lastAddress = 0

/** Returns an address that no earlier connection of a document has had. */
export function newAddress(name: string, editorVersion: number): string {
  lastAddress++
  return `${name}\0${lastAddress}${editorVersion ? `;editor_version=${editorVersion}` : ''}`
}

export interface Opened {
  readonly type: 'opened'
  readonly actor: string
  readonly maxBytes: number
  /** It rises when the key of a deleted row goes to a row with other users. */
  readonly generation?: number
  /** How long ago the row of the last generation was deleted. */
  readonly reusedMsAgo?: number
  /** The server has seen no deletion for the last generation, so the row may only have moved. */
  readonly presumed?: boolean
  /** Hashes of the row's time of creation and, unless that is exact, of the columns of its rule. */
  readonly marks?: { readonly created?: string; readonly audience?: string; readonly pattern?: string }
  /** With `marks` or `presumed`: the document's state vector, in Base64. */
  readonly vector?: string
  readonly minEditorVersion?: number
}

/** What the server says in a stateless message. */
export type Notice =
  | Opened
  | { readonly type: 'too-large'; readonly maxBytes: number }
  | { readonly type: 'closed'; readonly code: number; readonly reason: string; readonly minEditorVersion?: number }

export type Part = number | string | Uint8Array

function numberBytes(number: number): number[] {
  const bytes: number[] = []
  let rest = number
  for (; rest > 0x7f; rest >>>= 7) bytes.push((rest & 0x7f) | 0x80)
  return [...bytes, rest]
}

export function encode(parts: readonly Part[]): Uint8Array<ArrayBuffer> {
  const pieces = parts.flatMap((part): ArrayLike<number>[] => {
    if (typeof part === 'number') return [numberBytes(part)]
    const bytes = typeof part === 'string' ? new TextEncoder().encode(part) : part
    return [numberBytes(bytes.length), bytes]
  })
  const message = new Uint8Array(pieces.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const piece of pieces) {
    message.set(piece, at)
    at += piece.length
  }
  return message
}

/** Reads the parts of a message. Past its end it gives zeros and empty values. */
export class Reader {
  readonly message: Uint8Array
  #at = 0

  constructor(message: Uint8Array) {
    this.message = message
  }

  number(): number {
    let number = 0
    for (let weight = 1; ; weight *= 0x80) {
      const byte = this.message[this.#at] ?? 0
      this.#at++
      number += (byte & 0x7f) * weight
      if (byte < 0x80) return number
    }
  }

  bytes(): Uint8Array {
    const length = this.number()
    this.#at += length
    return this.message.subarray(this.#at - length, this.#at)
  }

  text(): string {
    return new TextDecoder().decode(this.bytes())
  }
}
