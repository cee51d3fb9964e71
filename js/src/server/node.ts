// The types are structural and nothing is imported from Node, so that edge runtimes can load this.
import type { Handler } from './handler.js'

/** The parts of Node's `IncomingMessage` that the adapter uses. */
export interface NodeRequest extends AsyncIterable<Uint8Array> {
  readonly method?: string | undefined
  readonly url?: string | undefined
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>
  readonly readableEnded: boolean
  readonly complete: boolean
}

/** The parts of Node's `ServerResponse` that the adapter uses. */
export interface NodeResponse {
  statusCode: number
  setHeader(name: string, value: string): unknown
  end(body?: Uint8Array): unknown
  once?(event: 'close', listener: () => void): unknown
}

/**
 * Adapts a handler to `node:http` and Express. Callbacks get the request as their `context`. The
 * signature covers the body's bytes, so mount it before `express.json()`.
 */
export function toNodeHandler<Incoming extends NodeRequest = NodeRequest>(
  handler: Handler<Incoming>,
): (request: Incoming, response: NodeResponse) => Promise<void> {
  return async (incoming, outgoing) => {
    const closed = new AbortController()
    outgoing.once?.('close', () => closed.abort())
    try {
      const response = await handler(toRequest(incoming, closed.signal), incoming)
      const body = new Uint8Array(await response.arrayBuffer())
      outgoing.statusCode = response.status
      for (const [name, value] of response.headers) outgoing.setHeader(name, value)
      // The unread rest of a rejected body would block the connection's next request.
      if (!incoming.complete) outgoing.setHeader('connection', 'close')
      outgoing.end(body)
    } catch (error) {
      // node:http ignores the promise, so a rejection would end the process.
      console.error(error)
      outgoing.statusCode = 500
      outgoing.end()
    }
  }
}

function toRequest(incoming: NodeRequest, signal: AbortSignal): Request {
  const headers = new Headers()
  for (const [name, values = []] of Object.entries(incoming.headers)) {
    if (name.startsWith(':')) continue // a pseudo-header of HTTP/2
    for (const value of [values].flat()) headers.append(name, value)
  }
  // Handlers read no path, and no query but that of a GET. They reject all other methods alike.
  const query = (incoming.method === 'GET' && /\?.*/.exec(incoming.url ?? '')?.[0]) || ''
  const init = incoming.method === 'POST' ? { method: 'POST', body: bodyOf(incoming), duplex: 'half' } : {}
  return new Request(`http://localhost/${query}`, { headers, signal, ...init })
}

function bodyOf(incoming: NodeRequest): BodyInit {
  // Middleware that has read the body may have kept its bytes or its text.
  const { rawBody, body } = incoming as { rawBody?: unknown; body?: unknown }
  const kept = rawBody ?? body
  if (incoming.readableEnded && (kept instanceof Uint8Array || typeof kept === 'string')) return kept as BodyInit
  const consumed = incoming.readableEnded
  const chunks = incoming[Symbol.asyncIterator]()
  async function pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    if (consumed) throw new Error('tidewire: the body was already parsed; mount the handler before express.json()')
    const { done, value } = await chunks.next()
    if (done) controller.close()
    else controller.enqueue(value)
  }
  return new ReadableStream({ pull }, { highWaterMark: 0 })
}
