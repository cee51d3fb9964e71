/**
 * Chats for the AI SDK, which this does not import. Replies are read from durable streams, so they
 * survive a reload or a lost connection, and any of the user's devices can stop them.
 *
 * `createChatHandler` and `createChat` are a whole chat, with tools and several users.
 * `chatTransport` only connects the SDK's own `useChat` to streams:
 *
 * ```ts
 * const transport = chatTransport({ client, api: '/api/chat' })
 * const { messages } = useChat({ id, transport, resume: true })
 * ```
 */

import { type Client, theClient } from '../../client/client.js'
import { sharedStream } from '../../stream/stream.js'
import { closeStream } from '../../stream/stream-http.js'
import { iterate } from '../../stream/stream-iterate.js'
import { TidewireError } from '../../util/error.js'
import { abortReason } from '../../util/platform.js'
import { Approvals } from './approvals.js'
import { resolve } from './post.js'
import type { Part } from './types.js'

export { createChat } from './chat.js'
export type {
  Chat,
  ChatActions,
  ChatEntry,
  ChatFile,
  ChatOptions,
  ChatSession,
  ChatState,
  PagedChat,
} from './chat-types.js'
export type { ClientTool } from './client-tools.js'
export type { ReplyTools } from './guard-tools.js'
export {
  type ChatAction,
  type ChatEndpointOptions,
  type ChatHandler,
  type ChatHandlerOptions,
  createChatHandler,
  type ReplyAuthors,
  type ReplyContext,
} from './handler.js'
export { type SqlStorageOptions, sqlStorage } from './sql-storage.js'
export type { ChatFileStore, ChatMessage, ChatRow, ChatRowStatus, ChatStorage, StoredChatRow } from './types.js'

type MaybeFunction<T> = T | (() => T | PromiseLike<T>)

/** Options of {@link chatTransport}. */
export interface ChatTransportOptions {
  /** Default: the newest client that the page has made. */
  readonly client?: Client | undefined
  /**
   * The application's endpoint. A POST starts a reply, and `GET {api}/{chatId}/stream` finds the
   * one in progress. Both answer `{ streamUrl }`, or the GET 204. Default `/api/chat`.
   */
  readonly api?: string | undefined
  /** Headers of the requests to `api`. Tidewire's token is never among them. */
  readonly headers?: MaybeFunction<HeadersInit> | undefined
  /** Further members of the POST's body. */
  readonly body?: MaybeFunction<object> | undefined
  readonly credentials?: RequestCredentials | undefined
  /** Makes the requests to `api`. Default: the global fetch. */
  readonly fetch?: typeof fetch | undefined
}

/** What the AI SDK passes with every request. */
interface ChatRequest {
  readonly chatId: string
  readonly abortSignal?: AbortSignal | undefined
  readonly headers?: HeadersInit | undefined
  readonly body?: object | undefined
}

interface SendRequest extends ChatRequest {
  readonly messages: readonly unknown[]
  readonly trigger: string
  readonly messageId?: string | undefined
}

/**
 * The AI SDK's `ChatTransport`, and `stop`. The chunks have the type `never` so that the transport
 * fits every message type without naming the SDK's.
 */
export interface DurableChatTransport {
  readonly resumeStreamIsReplay: true
  sendMessages(request: SendRequest): Promise<ReadableStream<never>>
  reconnectToStream(request: ChatRequest): Promise<ReadableStream<never> | null>
  /**
   * Stops a chat's reply on all devices, and aborts the model. The `stop` of `useChat` only stops
   * showing it on this page.
   */
  stop(chatId: string): Promise<void>
}

/** Bounds the chats whose approvals a transport remembers. It keeps those opened last. */
const MAX_CHATS = 64

/** Makes a transport for `useChat`. */
export function chatTransport(options: ChatTransportOptions = {}): DurableChatTransport {
  const { api = '/api/chat', credentials = 'same-origin' } = options
  /** By chat, the stream that this page is starting or reading. */
  const replies = new Map<string, Promise<string | undefined>>()
  /** By chat, what its streams have shown since this page last sent a request. */
  const approvals = new Map<string, Approvals>()

  /** Returns the name of the stream that the application answers with. */
  async function ask(url: string, request: ChatRequest, body?: object): Promise<string | undefined> {
    const headers = new Headers(await resolve(options.headers))
    new Headers(request.headers).forEach((value, name) => void headers.set(name, value))
    if (body) headers.set('Content-Type', 'application/json')
    const response = await (options.fetch ?? fetch)(url, {
      method: body ? 'POST' : 'GET',
      body: body ? JSON.stringify({ ...(await resolve(options.body)), ...request.body, ...body }) : null,
      cache: 'no-store',
      signal: request.abortSignal ?? null,
      headers,
      credentials,
    })
    if (response.status === 204) return undefined
    if (!response.ok) throw new Error((await response.text()) || `${url} answered with status ${response.status}`)
    const { streamUrl } = await response.json().catch(() => ({}))
    // Only the name is used, so that the token goes to no other server than the client's.
    const name = /\/durable-streams\/([^/?#]+)/.exec(streamUrl)?.[1]
    if (!name) throw new TidewireError('DATA_INVALID', { cause: `${url} must answer { streamUrl: stream.url }` })
    return decodeURIComponent(name)
  }

  function find(request: ChatRequest): Promise<string | undefined> {
    const url = api.replace(/\/?(\?|$)/, (_, query) => `/${encodeURIComponent(request.chatId)}/stream${query}`)
    return ask(url, request)
  }

  async function open(
    { chatId, abortSignal }: ChatRequest,
    reply: Promise<string | undefined>,
  ): Promise<ReadableStream<never> | null> {
    replies.set(chatId, reply)
    const forget = () => void (replies.get(chatId) === reply && replies.delete(chatId))
    const name = await reply.catch((error: unknown) => {
      forget()
      throw error
    })
    const known = approvals.get(chatId) ?? new Approvals()
    approvals.delete(chatId)
    approvals.set(chatId, known)
    for (const oldest of [...approvals.keys()].slice(0, -MAX_CHATS)) approvals.delete(oldest)
    if (name) return chunksOf(options.client, name, abortSignal, forget, known._reader())
    forget()
    return null
  }

  return {
    resumeStreamIsReplay: true,
    async sendMessages(request) {
      const { chatId: id, messages, trigger, messageId } = request
      approvals.delete(id) // The SDK continues its own copy of the message.
      const chunks = await open(request, ask(api, request, { id, messages, trigger, messageId }))
      if (!chunks) throw new TidewireError('DATA_INVALID', { cause: `${api} must answer { streamUrl: stream.url }` })
      return chunks
    },
    reconnectToStream: (request) =>
      open(
        request,
        find(request).then((name) => unlessExpired(options.client, name)),
      ),
    async stop(chatId) {
      const name = (await replies.get(chatId)?.catch(() => undefined)) ?? (await find({ chatId }))
      if (name) await closeStream(theClient(options.client), name)
    },
  }
}

/** An application may still name a stream whose writer died long ago. */
async function unlessExpired(given: Client | undefined, name: string | undefined): Promise<string | undefined> {
  if (!name) return undefined
  const stream = sharedStream(theClient(given), name)
  let unsubscribe = () => {}
  const code = await new Promise((resolve) => {
    unsubscribe = stream.subscribe(({ status, error }) => status !== 'loading' && resolve(error?.code))
  })
  unsubscribe()
  return code === 'STREAM_UNKNOWN' ? undefined : name
}

/**
 * Returns the chunks of a reply. One that was cut short ends with the SDK's `abort` or `error`
 * chunk, without which the SDK would report a success.
 */
function chunksOf(
  given: Client | undefined,
  name: string,
  outer: AbortSignal | undefined,
  onEnd: () => void,
  complete: (chunk: Part) => Part[],
): ReadableStream<never> {
  const client = theClient(given)
  const cancelled = new AbortController()
  const { signal } = cancelled
  const abort = () => cancelled.abort(outer?.reason)
  if (outer?.aborted) abort()
  outer?.addEventListener('abort', abort)
  function ended(): void {
    outer?.removeEventListener('abort', abort)
    onEnd()
  }
  const values = iterate(client, sharedStream(client, name), signal)
  signal.addEventListener('abort', () => {
    ended()
    values.return('client').catch(() => {}) // It may be waiting at a value that nobody will pull.
  })
  return new ReadableStream<unknown>({
    async pull(controller) {
      try {
        const { done, value } = await values.next()
        // The SDK changes the chunks that it gets, and other readers share these.
        if (!done) {
          for (const chunk of complete(value as Part)) controller.enqueue(JSON.parse(JSON.stringify(chunk)))
          return
        }
        if (signal.aborted) throw abortReason(signal)
        if (value === 'client') controller.enqueue({ type: 'abort' })
      } catch (error) {
        ended()
        if (!(error instanceof TidewireError) || error.code !== 'STREAM_INCOMPLETE') throw error
        controller.enqueue({ type: 'error', errorText: `The reply is incomplete: ${error.cause}.` })
      }
      ended()
      controller.close()
    },
    cancel: () => cancelled.abort(),
  }) as ReadableStream<never>
}
