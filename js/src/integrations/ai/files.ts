import { TidewireError } from '../../util/error.js'
import { abridgePart } from './abridge.js'
import { decodeDataUrl, isDataUrl } from './file-response.js'
import { changed, hasResult, isFile, isTool, partsOf } from './parts.js'
import { addressOf, DEFAULT_API, fileIdOf, storedOf, withContent } from './stored.js'
import { clip, wellFormed } from './text.js'
import type { ChatFileStore, ChatMessage, Part, Question, ReplyMessage } from './types.js'

// These lengths are in characters. Longer content leaves its row.
const INLINE_FILE = 1 << 10
const INLINE_TEXT = 256 << 10
/** Bounds the stored content of one model call, and that which a question refers to. */
const MAX_RESTORED = 20 << 20
const MAX_PARTS = 100

const invalid = (cause: string) => new TidewireError('BODY_INVALID', { cause })

/** Returns the content of a part if it is large, and will not change any more. */
function largeContentOf(part: Part): string | undefined {
  if (isFile(part)) {
    const url = String(part.url)
    return isDataUrl(url) && url.length > INLINE_FILE ? url : undefined
  }
  let content = ''
  if (part.type === 'text') content = JSON.stringify(part.text)
  else if (isTool(part) && hasResult(part)) content = JSON.stringify(part.output ?? null)
  return content.length > INLINE_TEXT ? content : undefined
}

/** All who save a message find the same id, and no two messages share a file. */
async function idOf(messageId: string, content: string): Promise<string> {
  const digest = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(`${messageId} ${content}`))
  return Array.from(new Uint8Array(digest), (byte) => byte.toString(16).padStart(2, '0')).join('')
}

function idsIn(message: ReplyMessage): string[] {
  const old = message.replaces?.reply
  return [...partsOf(message).flatMap((part) => storedOf(part)?.id ?? []), ...(old ? idsIn(old.message) : [])]
}

/**
 * Moves the large parts of one chat's messages to the file store and back. Content is stored before
 * a row refers to it, and deleted afterwards. Without a store, all stays in the rows.
 */
export class Files {
  readonly #store: ChatFileStore | undefined
  readonly #chat: string

  constructor(store: ChatFileStore | undefined, chat: string) {
    this.#store = store
    this.#chat = chat
  }

  /** Checks a question's files, and fetches those that it names by their address in this chat. */
  async admit(question: Question): Promise<Question> {
    if (this.#store && question.parts.length > MAX_PARTS) throw invalid(`a question has at most ${MAX_PARTS} parts`)
    const parts: Part[] = []
    let room = MAX_RESTORED
    for (const part of wellFormed(question.parts)) {
      const url = isFile(part) ? await this.#admitUrl(String(part.url)) : undefined
      if (url && url !== part.url) room -= url.length
      if (room < 0) throw new TidewireError('BODY_TOO_LARGE', { cause: 'the question refers to over 20 MiB of files' })
      parts.push(changed(part, { url }))
    }
    return { ...question, parts }
  }

  async #admitUrl(url: string): Promise<string> {
    const id = fileIdOf(url)
    if (id) {
      const content = await this.#store?.get(this.#chat, id)
      if (!content || !isDataUrl(content)) throw invalid('url names a file that this chat does not have')
      return content
    }
    try {
      if (this.#store && isDataUrl(url)) decodeDataUrl(url)
    } catch {
      throw invalid('url is a data URL with invalid base64')
    }
    return url
  }

  /** Returns a message as its row has it, and the content that is kept apart. It writes nothing. */
  async split(whole: ChatMessage): Promise<{ readonly message: ChatMessage; readonly contents: Map<string, string> }> {
    const message = wellFormed(whole)
    const contents = new Map<string, string>()
    if (!this.#store) return { message, contents }
    const parts = partsOf(message).map(async (part) => {
      const content = largeContentOf(part)
      if (!content) return part
      const stored = { id: await idOf(message.id, content), length: content.length }
      contents.set(stored.id, content)
      if (isFile(part)) return { ...part, stored, url: addressOf(DEFAULT_API, this.#chat, stored.id) }
      return isTool(part)
        ? { ...part, stored, output: clip(content) }
        : { ...part, stored, text: clip(String(part.text)) }
    })
    return { message: { ...message, parts: await Promise.all(parts) }, contents }
  }

  /** Stores the large parts of a message, and returns it as its row is to have it. */
  async put(whole: ChatMessage): Promise<ChatMessage> {
    const { message, contents } = await this.split(whole)
    for (const [id, content] of contents) await this.#store?.put(this.#chat, id, content)
    return message
  }

  /** Deletes the content of messages that are gone, except for what their successor has kept. */
  async discard(gone: readonly ChatMessage[], successor?: ChatMessage): Promise<void> {
    const kept = successor ? idsIn(successor) : []
    const ids = gone.flatMap(idsIn).filter((id) => !kept.includes(id))
    if (ids.length) await this.#store?.remove(this.#chat, ids)
  }

  /** Puts the content back for a model: all of the current turn's, and the newest of the rest. */
  async restore(history: readonly ChatMessage[], turn: readonly ChatMessage[]): Promise<ChatMessage[]> {
    const restored: ChatMessage[] = []
    let room = MAX_RESTORED
    for (const message of [...history, ...turn].reverse()) {
      const parts = partsOf(message).map(async (part) => {
        const stored = storedOf(part)
        if (!stored) return part
        room -= stored.length
        const fits = room >= 0 || turn.includes(message)
        const content = fits && (await this.#store?.get(this.#chat, stored.id))
        return content ? withContent(part, content) : abridgePart(part)
      })
      restored.push({ ...message, parts: await Promise.all(parts) })
    }
    return restored.reverse()
  }
}
