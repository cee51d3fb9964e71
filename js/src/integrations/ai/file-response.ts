/** Serves stored content. Members choose its type, so it must never act as a page or a script. */

/** A browser shows these types without running anything in them. SVG is not among them. */
const PASSIVE = /^(image\/(png|jpeg|gif|webp|avif)|(audio|video)\/(mpeg|mp4|ogg|wav|webm))$/

/** Returns the type and the bytes of a data URL. It throws if the URL has invalid base64. */
export function decodeDataUrl(url: string): { readonly type: string; readonly bytes: Uint8Array<ArrayBuffer> } {
  const comma = url.indexOf(',')
  const header = url.slice('data:'.length, comma).toLowerCase()
  const unescaped = url
    .slice(comma + 1)
    .replace(/[\u0080-\uffff]+/g, encodeURIComponent)
    .replace(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
  const binary = header.endsWith(';base64') ? atob(unescaped) : unescaped
  const bytes = new Uint8Array(binary.length)
  for (let i = 0; i < binary.length; i++) bytes[i] = binary.charCodeAt(i)
  return { type: header.split(';')[0] as string, bytes }
}

export const isDataUrl = (text: string): boolean => /^data:/i.test(text)

/** A browser may keep a file, but asks before each use, so that `authorize` decides every time. */
const cachingOf = (id: string) => ({ 'cache-control': 'private, no-cache', etag: `"${id}"` })

export const notModified = (id: string): Response => new Response(null, { status: 304, headers: cachingOf(id) })

export function fileResponse(id: string, content: string): Response {
  const file = isDataUrl(content) ? decodeDataUrl(content) : undefined
  const shownAs = file && PASSIVE.test(file.type) ? file.type : undefined
  const headers = {
    ...cachingOf(id),
    'content-type': shownAs ?? 'application/octet-stream',
    'content-disposition': shownAs ? 'inline' : 'attachment',
    'content-security-policy': "sandbox; default-src 'none'",
    'x-content-type-options': 'nosniff',
  }
  return new Response(file?.bytes ?? content, { headers })
}
