import { TidewireError } from '../error.js'
import { channelName } from '../held/definitions.js'
import { type BackendOptions, endpointOf } from '../server/backend.js'
import { readRequest } from './action.js'
import { type Chunks, type Host, Replies } from './replies.js'
import { type ModelCall, perform } from './turn.js'
import type { ChatMessage, ChatStorage } from './types.js'

/** What a model call gets. */
export interface ReplyContext<Message extends ChatMessage = ChatMessage> {
  /** The chat up to the question, and the reply so far if it continues after a tool call. */
  readonly messages: Message[]
  /** Aborts when a user stops the reply. Pass it to the model. */
  readonly signal: AbortSignal
  readonly chat: string
  readonly user: string
  /** The page's option `body`, which is not checked. */
  readonly body: unknown
  /** The request, whose body has been read. */
  readonly request: Request
}

/** What a model call gets to tell several users apart. */
export interface ReplyAuthors {
  /** Returns the id of the user who has written one of `messages`, or has asked for it. */
  readonly authorOf: (message: { readonly id: string }) => string
}

type UserId = string | number | null | undefined | false

/** Options of {@link createChatHandler}. */
export interface ChatHandlerOptions<Message extends ChatMessage = ChatMessage> {
  /** The Tidewire server and a backend key. */
  readonly server: BackendOptions
  readonly storage: ChatStorage<Message>
  /**
   * Returns the id of the request's user if they may write to the chat, and otherwise nothing. It
   * is the id that their token for Tidewire has.
   */
  readonly authorize: (request: Request, chat: string) => UserId | PromiseLike<UserId>
  /** Calls the model, and returns the AI SDK's UI message stream. */
  readonly reply: (context: ReplyContext<Message> & ReplyAuthors) => Chunks | PromiseLike<Chunks>
  /** Keeps a serverless function running until a reply is saved, as `after` of Next.js does. */
  readonly waitUntil?: ((work: Promise<unknown>) => unknown) | undefined
  /** Streams are named `{streamPrefix}.{chat}.{run}`. Default `reply`. */
  readonly streamPrefix?: string | undefined
  /** The largest request, which bounds files and the results of client tools. Default 8 MiB. */
  readonly maxBytes?: number | undefined
  /** Gets the errors that no page is told the cause of. Default `console.error`. */
  readonly onError?: ((error: unknown) => void) | undefined
}

/** The endpoint of a chat, for the Fetch API. */
export interface ChatHandler {
  (request: Request): Promise<Response>
  /**
   * Takes a webhook event. For `closed`, it saves a reply whose writer has died, even if no page
   * is open. It ignores all other events.
   */
  readonly webhook: (event: { readonly type: string; readonly stream?: string }) => Promise<void>
}

/** The errors that a page has caused, with their statuses. */
const STATUSES: Readonly<Record<string, number>> = {
  BODY_INVALID: 400,
  WRITE_FORBIDDEN: 403,
  RECORD_GONE: 404,
  CONFLICT: 409,
  BODY_TOO_LARGE: 413,
}

/** Returns the endpoint that `createChat` and `useLiveChat` send their actions to. */
export function createChatHandler<Message extends ChatMessage = ChatMessage>(
  options: ChatHandlerOptions<Message>,
): ChatHandler {
  const { streamPrefix = 'reply', maxBytes = 8 << 20, onError = console.error } = options
  const storage = options.storage as ChatStorage

  function repliesOf(chat: string): Replies {
    const host: Host = {
      _endpoint: endpointOf(options.server),
      _storage: storage,
      _streamName: () => `${streamPrefix}.${channelName('{chat}', { chat })}.${crypto.randomUUID()}`,
      _waitUntil: (work) => void options.waitUntil?.(work),
      _report: (error) => onError(error),
    }
    return new Replies(host, chat)
  }

  async function serve(request: Request): Promise<Response> {
    const { chat, action, body } = await readRequest(request, maxBytes)
    const id = await options.authorize(request, chat)
    // A callback that returns true has not said who the user is.
    if ((typeof id !== 'string' && typeof id !== 'number') || id === '')
      throw new TidewireError('WRITE_FORBIDDEN', { cause: 'the user may not write to this chat' })
    const user = String(id)
    const callModel = (call: ModelCall) =>
      options.reply({ ...call, messages: call.messages as Message[], chat, user, body, request })
    const context = { _chat: chat, _user: user, _storage: storage, _replies: repliesOf(chat), _callModel: callModel }
    return Response.json(await perform(context, action))
  }

  function explain(error: unknown): Response {
    if (error instanceof TidewireError && Object.hasOwn(STATUSES, error.code))
      return Response.json({ code: error.code, detail: error.cause }, { status: STATUSES[error.code] as number })
    onError(error)
    return Response.json({ code: 'APP_UNAVAILABLE', detail: "the chat failed; see the backend's log" }, { status: 500 })
  }

  const webhook: ChatHandler['webhook'] = async ({ type, stream }) => {
    if (type !== 'closed' || !stream?.startsWith(`${streamPrefix}.`)) return
    const [, escaped] = /^([^.]+)\.[\da-f-]{36}$/.exec(stream.slice(streamPrefix.length + 1)) ?? []
    if (escaped) await repliesOf(decodeURIComponent(escaped.replaceAll('=', '%')))._load()
  }
  return Object.assign((request: Request) => serve(request).catch(explain), { webhook })
}
