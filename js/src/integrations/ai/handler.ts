import { channelName } from '../../definitions/definitions.js'
import { type BackendOptions, endpointOf } from '../../server/backend.js'
import { isRefusal } from '../../server/refusal.js'
import { checkInterval } from '../../server/stream.js'
import { TidewireError } from '../../util/error.js'
import { parseFileRequest, readRequest } from './action.js'
import type { ChatFile } from './chat-types.js'
import { fileResponse, notModified } from './file-response.js'
import { Files } from './files.js'
import type { ReplyTools } from './guard-tools.js'
import { isFile } from './parts.js'
import type { Chunks } from './recorder.js'
import { type Host, Replies } from './replies.js'
import { perform, type TurnContext } from './turn.js'
import type { Action, ChatMessage, ChatStorage } from './types.js'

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

/** What a request wants to do. */
export interface ChatAction {
  /**
   * `send`, `edit`, `regenerate`, `retry`, `approve` and `output` can call the model. `read`
   * fetches a stored file. Pages send `claim`, `release` and `settle` by themselves.
   */
  readonly type: Action['type'] | 'read'
  /** The id of the turn's question. A repeated request has the same one, and `read` has none. */
  readonly messageId: string | undefined
  /** The text and the files of the question in `send` and `edit`. Otherwise they are empty. */
  readonly text: string
  readonly files: readonly ChatFile[]
}

/** Options of {@link createChatHandler} for callbacks without the action and `guardTools`. */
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
  /**
   * The model gets only the newest earlier turns that together have this many characters as JSON,
   * not counting files. Default: all that the storage loads.
   */
  readonly maxHistoryLength?: number | undefined
  /**
   * Whether another page runs a client tool again if the first one has left without a result. That
   * suits a dialog. By default, the call ends with `outcomeUnknown` instead.
   */
  readonly repeatClientTools?: boolean | undefined
  /** The least time between two writes of a reply, up to 5,000. Default 50. */
  readonly intervalMs?: number | undefined
  /** Gets the errors that no page is told the cause of. Default `console.error`. */
  readonly onError?: ((error: unknown) => void) | undefined
}

/** Options of {@link createChatHandler}. */
export interface ChatEndpointOptions<Message extends ChatMessage = ChatMessage>
  extends Omit<ChatHandlerOptions<Message>, 'authorize' | 'reply'> {
  /**
   * Returns the id of the request's user if they may perform the action, and otherwise nothing. It
   * runs once for each request, and may throw a `Refusal` of `tidewire/server` to say why not.
   */
  readonly authorize: (request: Request, chat: string, action: ChatAction) => UserId | PromiseLike<UserId>
  /** Calls the model, and returns the AI SDK's UI message stream. */
  readonly reply: (context: ReplyContext<Message> & ReplyAuthors & ReplyTools) => Chunks | PromiseLike<Chunks>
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

function describe(action: Action): ChatAction {
  const parts = 'question' in action ? action.question.parts : []
  const text = parts.flatMap((part) => (part.type === 'text' ? String(part.text) : [])).join('\n')
  return { type: action.type, messageId: action.id, text, files: parts.filter(isFile) as unknown as ChatFile[] }
}

/**
 * Returns the endpoint that `createChat` and `useLiveChat` send their actions to, by POST. With a
 * file store, it must get the GET requests for the same address too.
 */
export function createChatHandler<Message extends ChatMessage = ChatMessage>(
  options: ChatEndpointOptions<Message>,
): ChatHandler
export function createChatHandler<Message extends ChatMessage = ChatMessage>(
  options: ChatHandlerOptions<Message>,
): ChatHandler
export function createChatHandler<Message extends ChatMessage>(options: ChatEndpointOptions<Message>): ChatHandler {
  const { streamPrefix = 'reply', maxBytes = 8 << 20, onError = console.error, maxHistoryLength, intervalMs } = options
  const storage = options.storage as ChatStorage
  checkInterval(intervalMs)
  if (maxHistoryLength !== undefined && !(maxHistoryLength >= 0))
    throw new TidewireError('CONFIG_INVALID', { cause: `maxHistoryLength is ${maxHistoryLength}, want 0 or more` })

  const filesOf = (chat: string) => new Files(storage.fileStore, chat)

  function repliesOf(chat: string): Replies {
    const host: Host = {
      _endpoint: endpointOf(options.server),
      _storage: storage,
      _files: filesOf(chat),
      _intervalMs: intervalMs,
      _streamName: () => `${streamPrefix}.${channelName('{chat}', { chat })}.${crypto.randomUUID()}`,
      _waitUntil: (work) => void options.waitUntil?.(work),
      _report: (error) => onError(error),
    }
    return new Replies(host, chat)
  }

  async function userOf(request: Request, chat: string, action: ChatAction): Promise<string> {
    const id = await options.authorize(request, chat, action)
    // A callback that returns true has not said who the user is.
    if ((typeof id === 'string' || typeof id === 'number') && id !== '') return String(id)
    const verb = action.type === 'read' ? 'read the files of' : 'write to'
    throw new TidewireError('WRITE_FORBIDDEN', { cause: `the user may not ${verb} this chat` })
  }

  async function serveFile(request: Request): Promise<Response> {
    const { chat, id } = parseFileRequest(request)
    await userOf(request, chat, { type: 'read', messageId: undefined, text: '', files: [] })
    if (request.headers.get('if-none-match')?.includes(id)) return notModified(id)
    const content = await storage.fileStore?.get(chat, id)
    if (!content) throw new TidewireError('RECORD_GONE', { cause: 'the chat has no such file' })
    return fileResponse(id, content)
  }

  async function serve(request: Request): Promise<Response> {
    if (request.method === 'GET') return serveFile(request)
    const { chat, action, body } = await readRequest(request, maxBytes)
    const user = await userOf(request, chat, describe(action))
    const context: TurnContext = {
      _chat: chat,
      _user: user,
      _files: filesOf(chat),
      _replies: repliesOf(chat),
      _maxHistoryLength: maxHistoryLength,
      _repeatClientTools: options.repeatClientTools ?? false,
      _callModel: (call) => options.reply({ ...call, messages: call.messages as Message[], chat, user, body, request }),
    }
    return Response.json(await perform(context, action))
  }

  function explain(error: unknown): Response {
    if (isRefusal(error))
      return Response.json({ code: 'WRITE_FORBIDDEN', detail: error.message, reason: error.reason }, { status: 403 })
    if (error instanceof TidewireError && Object.hasOwn(STATUSES, error.code))
      return Response.json({ code: error.code, detail: error.cause }, { status: STATUSES[error.code] as number })
    onError(error)
    return Response.json({ code: 'APP_UNAVAILABLE', detail: "the chat failed; see the backend's log" }, { status: 500 })
  }

  const webhook: ChatHandler['webhook'] = async ({ type, stream }) => {
    if (type !== 'closed' || !stream?.startsWith(`${streamPrefix}.`)) return
    const [, escaped] = /^([^.]+)\.[\da-f-]{36}$/.exec(stream.slice(streamPrefix.length + 1)) ?? []
    if (escaped) await repliesOf(decodeURIComponent(escaped.replaceAll('=', '%')))._load((row) => row.stream === stream)
  }
  return Object.assign((request: Request) => serve(request).catch(explain), { webhook })
}
