// Posts with `node:http`, which takes a fraction of the CPU of Node's `fetch`.
import { Buffer } from 'node:buffer'
import { attempt, type Endpoint, failure, judge, type Outcome, type Reply, urlOf } from '../server/request.js'

/** A request with a body of JSON. */
export interface Post {
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

/** Makes one attempt. `success` returns undefined for a reply that is not a success. */
export type Poster = <T>(
  server: Endpoint & { readonly timeoutMs: number },
  post: Post,
  success: (reply: Omit<Reply, 'headers'>) => T | undefined,
) => Promise<Outcome<T>>

/** Posts with `fetch`, which a framework may observe. */
export const postByFetch: Poster = (server, post, success) => attempt(server, { ...post, method: 'POST' }, success)

/**
 * Posts in the runtime's cheapest way. Others than Node lack `node:http`, or build it on `fetch`.
 */
export const postCheaply: Poster = (server, post, success) => {
  const isNode = globalThis.navigator?.userAgent.startsWith('Node.js')
  return isNode ? postByNode(server, post, success) : postByFetch(server, post, success)
}

const postByNode: Poster = async (server, { path, headers, body }, success) => {
  let timer: ReturnType<typeof setTimeout> | undefined
  let isLate = false
  try {
    const url = new URL(urlOf(server, path))
    const { request } = process.getBuiltinModule(url.protocol === 'https:' ? 'node:https' : 'node:http')
    const reply = await new Promise<Omit<Reply, 'headers'>>((resolve, reject) => {
      const allHeaders = { authorization: `Bearer ${server.key}`, 'content-type': 'application/json', ...headers }
      const call = request(url, { method: 'POST', headers: allHeaders }, (response) => {
        const status = response.statusCode ?? 0
        const chunks: Buffer[] = []
        response.on('error', reject)
        response.on('data', (chunk: Buffer) => chunks.push(chunk))
        response.on('end', () => resolve({ ok: status >= 200 && status < 300, status, body: Buffer.concat(chunks) }))
      })
      timer = setTimeout(() => {
        isLate = true
        call.destroy()
      }, server.timeoutMs)
      call.on('error', reject)
      call.end(body)
    })
    return judge(reply, success)
  } catch (error) {
    if (isLate) return failure('temporary', 'ANSWER_TIMEOUT', `no answer in ${server.timeoutMs} ms`)
    // The error of a host with several addresses has only a code.
    const { message, code } = error as NodeJS.ErrnoException
    return failure('temporary', 'CONNECTION_FAILED', message || String(code))
  } finally {
    clearTimeout(timer)
  }
}
