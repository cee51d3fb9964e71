// The request and the response of `node:http`, declared so that applications need no types of Node.

export type HeaderValue = number | string | readonly string[]

/** The parts of Node's `IncomingMessage` that the wrapper uses. */
export interface IncomingRequest {
  readonly method?: string | undefined
  readonly url?: string | undefined
  readonly headers: Readonly<Record<string, unknown>>
}

/** The parts of Node's `ServerResponse` that the wrapper uses, beside the methods that write. */
export interface OutgoingResponse {
  statusCode: number
  statusMessage: string
  getHeaders(): Readonly<Record<string, HeaderValue | undefined>>
  setHeader(name: string, value: HeaderValue): unknown
  removeHeader(name: string): void
  end(body: string): unknown
  destroy(error?: Error): unknown
}
