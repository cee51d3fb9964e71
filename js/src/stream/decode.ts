/** Turns the bodies of one stream, in order, into its values. */
export type BodyDecoder = (body: Uint8Array) => unknown[]

export const isJSON = (contentType: string) => /^application\/json\s*(;|$)/i.test(contentType)

/** A JSON stream has its values, a text stream pieces of text, and any other pieces of bytes. */
export function createDecoder(contentType: string): BodyDecoder {
  const text = new TextDecoder()
  if (isJSON(contentType)) return (body) => (body.length ? JSON.parse(text.decode(body)) : [])
  // An append may end inside a character.
  if (/^text\//i.test(contentType)) return (body) => [text.decode(body, { stream: true })].filter(Boolean)
  return (body) => (body.length ? [body] : [])
}
