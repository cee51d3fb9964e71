import type { Exchange, HandlerOptions } from './callbacks.js'
import { type CallBody, runMutation } from './mutations.js'
import { answerAll } from './questions.js'
import { parseObject } from './request.js'
import { importSecrets, isRecent, signedOf, verify } from './signature.js'
import { type EventsBody, Webhooks } from './webhooks.js'

/** The endpoint for `app.url` and the paths below it. It never rejects. */
export type Handler<Context = unknown> = (request: Request, context?: Context) => Promise<Response>

const MAX_BODY_BYTES = 4 * 1024 * 1024

export function createHandler<Context>(
  secret: string | readonly string[] | undefined,
  callbacks: HandlerOptions<Context>,
): Handler<Context> {
  const { onError = console.error, maxBodyBytes = MAX_BODY_BYTES } = callbacks
  const webhooks = new Webhooks()
  let keys: CryptoKey[] | undefined

  function report(error: unknown): void {
    try {
      onError(error)
    } catch (failure) {
      console.error(error, failure)
    }
  }

  async function handle(request: Request, context: Context): Promise<Response> {
    const began = performance.now()
    if (request.method !== 'POST') return new Response(null, { status: 405, headers: { allow: 'POST' } })
    try {
      keys ??= await importSecrets(secret)
    } catch (error) {
      report(error)
      return problem(401, 'the handler has no valid secret')
    }
    const signed = signedOf(request.headers)
    if (!signed) return problem(401, 'the request is not signed')
    if (!isRecent(signed)) return problem(401, 'webhook-timestamp is more than 5 minutes from the clock')
    const body = await readBody(request, maxBodyBytes)
    if (!body) return problem(413, `the body has more than ${maxBodyBytes} bytes (maxBodyBytes)`)
    if (!(await verify(keys, signed, body))) return problem(401, 'the signature is wrong')
    const source = { headers: request.headers, context }
    const exchange = { callbacks, source, report, began, request }
    return dispatch(parseObject(await body.text()) ?? {}, exchange, webhooks)
  }

  return (request, context) =>
    handle(request, context as Context).catch((error) => {
      report(error)
      return problem(500, "the handler failed; see the backend's log")
    })
}

/** Tells requests apart by their body, because the signature does not cover the path. */
function dispatch<Context>(
  body: object,
  exchange: Exchange<Context>,
  webhooks: Webhooks,
): Promise<Response> | Response {
  if ('ask' in body && Array.isArray(body.ask)) return answerAll(body.ask, exchange)
  if ('events' in body && Array.isArray(body.events)) return webhooks.deliver(body as EventsBody, exchange)
  if ('name' in body && 'key' in body) return runMutation(body as CallBody, exchange)
  return problem(400, 'the body is not an authorization request, a mutation or a webhook')
}

/** Returns undefined as soon as the body exceeds the limit: its sender is not yet verified. */
async function readBody(request: Request, limit: number): Promise<Blob | undefined> {
  const chunks: BlobPart[] = []
  const reader = request.body?.getReader()
  let size = 0
  while (reader) {
    const { done, value } = await reader.read()
    if (done) break
    size += value.length
    if (size > limit) return undefined
    chunks.push(value)
  }
  return new Blob(chunks)
}

function problem(status: number, detail: string): Response {
  return Response.json({ detail }, { status })
}
