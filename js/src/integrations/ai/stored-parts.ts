import { changed, isFile, isTool, partsOf } from './parts.js'
import { download, type EndpointOptions } from './post.js'
import { addressOf, DEFAULT_API, storedOf, withContent } from './stored.js'
import type { ChatMessage, Part } from './types.js'

type Options = EndpointOptions & { readonly id: string | number }

const addressIn = ({ api = DEFAULT_API, id: chat }: Options, id: string) => addressOf(api, String(chat), id)

/** Returns a part as a page shows it without its stored content. A file gets its address. */
export function previewOf(part: Part, options: Options): Part {
  const stored = storedOf(part)
  if (!stored) return part
  if (isFile(part)) return { ...part, url: addressIn(options, stored.id) }
  // A component must not get the beginning of an output in place of the type that it expects.
  return isTool(part) ? changed(part, { state: 'input-available', output: undefined }) : part
}

export interface StoredPartsHost {
  /** The content of a part of a message has arrived. */
  loaded(messageId: string): void
  failed(error: unknown): void
}

/** Loads the long texts and tool outputs of the shown messages. Browsers load files themselves. */
export class StoredParts {
  readonly #options: Options
  readonly #host: StoredPartsHost
  /** The content by its id. It is undefined while it is loading, and if that has failed. */
  readonly #contents = new Map<string, string | undefined>()
  readonly #shown = new WeakMap<Part, Part>()

  constructor(options: Options, host: StoredPartsHost) {
    this.#options = options
    this.#host = host
  }

  /** Loads what these messages lack, and forgets the content of all others. */
  follow(messages: readonly ChatMessage[]): void {
    const unused = new Set(this.#contents.keys())
    for (const message of messages) {
      for (const part of partsOf(message)) {
        const id = storedOf(part)?.id
        if (!id || isFile(part)) continue
        unused.delete(id)
        if (!this.#contents.has(id)) void this.#load(id, message.id)
      }
    }
    for (const id of unused) this.#contents.delete(id)
  }

  show(part: Part): Part {
    const content = this.#contents.get(storedOf(part)?.id ?? '')
    if (content === undefined) return previewOf(part, this.#options)
    const shown = this.#shown.get(part) ?? withContent(part, content)
    this.#shown.set(part, shown)
    return shown
  }

  async #load(id: string, messageId: string): Promise<void> {
    this.#contents.set(id, undefined)
    try {
      const content = await download(this.#options, addressIn(this.#options, id))
      if (!this.#contents.has(id)) return
      this.#contents.set(id, content)
      this.#host.loaded(messageId)
    } catch (error) {
      if (this.#contents.has(id)) this.#host.failed(error)
    }
  }
}
