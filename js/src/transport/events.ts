/** An event of a response. A frame of the protocol has the type ''. */
export type EventListener = (type: string, data: string) => void

/**
 * Returns a function that takes a response in pieces, and reports each complete event. It reads the
 * subset of server-sent events that the server writes: one line of data, after an optional type.
 */
export function parseEvents(listener: EventListener): (text: string) => void {
  let partialLine = ''
  let type = ''
  let data: string | undefined
  return (text) => {
    const lines = text.split('\n')
    lines[0] = partialLine + lines[0]
    partialLine = lines.pop() as string
    for (const line of lines) {
      if (line.startsWith('data: ')) data = line.slice('data: '.length)
      else if (line.startsWith('event: ')) type = line.slice('event: '.length)
      else if (!line) {
        if (data !== undefined) listener(type, data)
        type = ''
        data = undefined
      }
    }
  }
}

/** Passes the body of a response on as it arrives. */
export async function readText(response: Response, take: (text: string) => void): Promise<void> {
  // React Native cannot read a body in pieces. A stream then looks buffered, and the client polls.
  const reader = response.body?.getReader()
  if (!reader) return take(await response.text())
  const decoder = new TextDecoder()
  for (;;) {
    const { done, value } = await reader.read()
    if (done) return
    take(decoder.decode(value, { stream: true }))
  }
}
