/** Short forms of the parts that a model or a database may reject for their type or size. */
import { changed, isFile, isTool, partsOf } from './parts.js'
import { storedOf } from './stored.js'
import { clip } from './text.js'
import type { ChatMessage, Part } from './types.js'

/** A text or a tool's output is large if it has more characters than this. */
const LARGE = 16_000

const outputOf = (part: Part): string => String(part.errorText ?? JSON.stringify(part.output))

export function isBulky(part: Part): boolean {
  if (isFile(part) || storedOf(part)) return true
  if (isTool(part)) return !part.providerExecuted && outputOf(part).length > LARGE
  return part.type === 'text' && String(part.text).length > LARGE
}

export function abridgePart(part: Part): Part {
  if (!isBulky(part)) return part
  if (isFile(part))
    return { type: 'text', text: `[The file ${clip(String(part.filename ?? part.mediaType), 200)} is left out.]` }
  if (!isTool(part))
    return changed(part, { text: `${clip(String(part.text))} [The rest is left out.]`, stored: undefined })
  // As an output, this text would reach a `toModelOutput` that expects the tool's own type.
  const errorText = `The tool has run, but its result is too large to repeat. It began with: ${clip(outputOf(part))}`
  return changed(part, { state: 'output-error', errorText, output: undefined, stored: undefined })
}

export function abridge(message: ChatMessage): ChatMessage {
  return { ...message, parts: partsOf(message).map(abridgePart) }
}
