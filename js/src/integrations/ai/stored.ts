/** How a row refers to content in the file store. The server and the pages share this. */
import { changed, isFile, isTool } from './parts.js'
import type { Part } from './types.js'

export const DEFAULT_API = '/api/chat'

/** The member `stored` of a part whose content is in the file store. */
export interface Stored {
  readonly id: string
  /** The characters of the content. */
  readonly length: number
}

export const storedOf = (part: Part) => part.stored as Stored | undefined

/** Returns the address at which the chat's endpoint serves stored content. */
export function addressOf(api: string, chat: string, id: string): string {
  return `${api}${api.includes('?') ? '&' : '?'}tidewire-chat=${encodeURIComponent(chat)}&tidewire-file=${id}`
}

/** Returns the id in an address that {@link addressOf} has made. */
export const fileIdOf = (address: string): string | undefined => /&tidewire-file=([\da-f]{64})(&|$)/.exec(address)?.[1]

/** Puts content back into its part. That of a file is a data URL, and any other is JSON. */
export function withContent(part: Part, content: string): Part {
  if (isFile(part)) return changed(part, { url: content, stored: undefined })
  return changed(part, { [isTool(part) ? 'output' : 'text']: JSON.parse(content), stored: undefined })
}
