import type { ChatFile } from './chat-types.js'

/** Bounds the arguments of one call of `String.fromCharCode`. */
const SLICE = 1 << 13

export const isEncoded = (file: ChatFile | File): file is ChatFile => !('arrayBuffer' in file)

/** Reads a file of an input or a drop into a data URL. */
export async function encodeFile(file: ChatFile | File): Promise<ChatFile> {
  if (isEncoded(file)) return file
  const bytes = new Uint8Array(await file.arrayBuffer())
  let binary = ''
  for (let start = 0; start < bytes.length; start += SLICE)
    binary += String.fromCharCode(...bytes.subarray(start, start + SLICE))
  const mediaType = file.type || 'application/octet-stream'
  return { mediaType, filename: file.name, url: `data:${mediaType};base64,${btoa(binary)}` }
}
