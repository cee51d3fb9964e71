import { type LinkedClient, theClient } from '../../client/client.js'
import type { PagedState } from '../../client/paginate.js'
import { type Position, viewOf } from '../../client/window.js'
import { belongsTo, firstRows } from '../../definitions/initial.js'
import { isPending } from '../../local/pending-rows.js'
import { TidewireError } from '../../util/error.js'
import { randomId } from '../../util/id.js'
import { createStore, type Store } from '../../util/observable.js'
import { encodeFile, isEncoded } from './attachment.js'
import { ChatPages } from './chat-pages.js'
import type { ChatActions, ChatEntry, ChatOptions, ChatSession, ChatState, ChatWindow, DataPart } from './chat-types.js'
import { ClientTools } from './client-tools.js'
import { inOrder } from './order.js'
import { changed, partsOf, toolsOf } from './parts.js'
import { post } from './post.js'
import { isPlain, questionIdOf, replyIdOf } from './rows.js'
import { previewOf, StoredParts } from './stored-parts.js'
import { type ShownRow, showRow, Transcript } from './transcript.js'
import type { Action, ChatMessage, ChatRow, Part, Question, StoredChatRow, ToolPart } from './types.js'

/** An action, from its beginning until the rows show it. */
interface Pending {
  /** The id of its question. */
  readonly _id: string
  readonly _person: object
  readonly _question: ChatEntry | undefined
  _answered?: Promise<unknown>
  /** The version of the reply that shows it, once the handler has answered. */
  _version?: number
}

/** A row that has not shown an action after this time was removed, or is not in the query. */
const SHOW_MS = 10_000

type State = ChatState & ChatWindow

/** What a chat needs of its query. */
type Rows = Pick<PagedState<unknown>, 'status' | 'error' | 'rows' | 'hasMore' | 'hasPrevious' | 'loadingMore'>

const NO_ROWS: Rows = { status: 'idle', rows: [], hasMore: false, hasPrevious: false, loadingMore: false }

const windowOf = ({ hasMore, hasPrevious, loadingMore }: Rows): ChatWindow => ({
  hasOlder: hasMore,
  hasNewer: hasPrevious,
  loadingMore,
})

function entryOf(row: ShownRow, show: (part: Part) => Part): ChatEntry {
  const message = changed(row.message, { parts: partsOf(row.message).map(show), replaces: undefined })
  const status = isPlain(row) && isPending(row._stored) ? 'sending' : row.status
  return { ...message, author: row.author, status, row: row._stored }
}

/** Returns what a chat shows before anybody subscribes. It opens no stream, so a server can too. */
function firstState(client: LinkedClient, options: ChatOptions): State {
  const { initial, query } = options
  if (!initial || !belongsTo(initial, client._context.connection.person))
    return { messages: [], status: 'loading', error: undefined, ...windowOf(NO_ROWS) }
  const stored = firstRows(query, initial) as readonly StoredChatRow[]
  const view = viewOf(stored, initial.window, (query.input ?? {}) as Position)
  const rows = inOrder(view.rows).map(showRow)
  const status = rows.some((row) => row.status === 'streaming') ? 'streaming' : 'ready'
  const messages = rows.map((row) => entryOf(row, (part) => previewOf(part, options)))
  return { messages, status, error: undefined, ...windowOf({ ...NO_ROWS, ...view }) }
}

/** Joins a live query of messages with their streams, and sends a user's actions to the handler. */
export function createChat<Message extends ChatMessage = ChatMessage, Row = unknown>(
  options: ChatOptions<Row>,
): ChatSession<Message, Row> {
  const chat = new LiveChat(options)
  return {
    getSnapshot: chat._store.getSnapshot,
    subscribe: chat._store.subscribe,
    sendMessage: (message) => chat._attempt(() => chat._sendMessage(message)),
    regenerate: (options) => chat._attempt(() => chat._regenerate(options?.messageId)),
    addToolApprovalResponse: (response) => chat._attempt(() => chat._approve(response)),
    addToolOutput: (result) => chat._attempt(() => chat._addOutput(result)),
    stop: (options) => chat._attempt(() => chat._stop(options ?? {})),
    retry: (options) => chat._attempt(() => chat._retry(options?.messageId)),
    remove: (options) => chat._attempt(() => chat._remove(options?.messageId)),
    loadOlder: () => chat._pages?.current.loadMore(),
    loadNewer: () => chat._pages?.current.loadPrevious(),
    jumpToNewest: () => chat._jumpToNewest(),
  } satisfies ChatSession as ChatSession<Message, Row>
}

type ArgumentOf<Name extends keyof ChatActions> = NonNullable<Parameters<ChatSession[Name]>[0]>

class LiveChat {
  readonly _store: Store<State>
  /** The query, while somebody is subscribed. */
  _pages: ChatPages | undefined
  readonly #options: ChatOptions
  readonly #client: LinkedClient
  readonly #transcript: Transcript
  readonly #tools: ClientTools
  readonly #storedParts: StoredParts
  readonly #entries = new WeakMap<ChatRow, ChatEntry>()
  readonly #pending = new Set<Pending>()
  /** The questions that this page has acted on. */
  readonly #askedHere = new Set<string>()
  #query = NO_ROWS
  #error: TidewireError | undefined

  constructor(options: ChatOptions) {
    this.#options = options
    this.#client = theClient(options.client)
    this._store = createStore(firstState(this.#client, options), undefined, (watched) => this.#watch(watched))
    this.#transcript = new Transcript({
      _client: this.#client,
      _changed: () => this.#show(),
      // The callback may throw, or act on the chat, without disturbing the reading of the stream.
      _data: (chunk, { id }) => queueMicrotask(() => options.onData?.(chunk as DataPart, { messageId: id })),
      // A user who may only read is refused, and sees the same without the row.
      _unsaved: ({ id }) => void this.#post({ type: 'settle', id: questionIdOf(id) }).catch(() => {}),
    })
    this.#storedParts = new StoredParts(options, {
      loaded: (messageId) => {
        const row = this.#find(messageId)
        if (row) this.#entries.delete(row)
        this.#show()
      },
      failed: (error) => this.#fail(error),
    })
    this.#tools = new ClientTools({
      _tools: () => options.tools,
      _post: (action) => (action.type === 'output' ? this.#act(action) : this.#post(action)),
      _find: (id) => this.#find(id),
      _failed: (error) => this.#fail(error),
    })
  }

  get #user(): string | undefined {
    return this.#client.connection.getSnapshot().user
  }

  #post(action: Action) {
    return post(this.#options, String(this.#options.id), action)
  }

  #find(id: string): ChatRow | undefined {
    return this.#transcript._rows.find((row) => row.id === id)
  }

  #isMine({ id, author }: ChatRow): boolean {
    return author === this.#user || this.#askedHere.has(questionIdOf(id))
  }

  #watch(watched: boolean): void {
    if (watched) {
      if (this._pages) return
      this._pages = new ChatPages(this.#client, this.#options, (state) => this.#take(state))
      this._pages.start()
      return
    }
    this._pages?.stop()
    this._pages = undefined
    this.#tools._leave()
    this.#take(NO_ROWS)
  }

  #take(query: Rows): void {
    this.#query = query
    this.#transcript._set(query.rows as readonly StoredChatRow[])
    this.#storedParts.follow(this.#transcript._rows.map(({ message }) => message))
    this.#show()
  }

  #show(): void {
    const rows = this.#transcript._rows
    const { status: standing, error } = this.#query
    for (const pending of this.#pending) {
      const version = rows.find(({ id }) => id === replyIdOf(pending._id))?.version ?? 0
      const isShown = pending._version !== undefined && version >= pending._version
      if (isShown || pending._person !== this.#client._context.connection.person) this.#pending.delete(pending)
    }
    const unsaved = [...this.#pending].flatMap(({ _id, _question }) =>
      _question && !rows.some(({ id }) => id === _id) ? _question : [],
    )
    const messages = [...rows.map((row) => this.#entryOf(row)), ...unsaved]
    const shown = this._store.getSnapshot().messages
    const same = shown.length === messages.length && shown.every((message, i) => message === messages[i])
    let status: ChatState['status'] = 'ready'
    if (rows.some((row) => row.status === 'streaming')) status = 'streaming'
    else if (this.#pending.size) status = 'submitted'
    else if (!rows.length && (standing === 'idle' || standing === 'loading')) status = 'loading'
    this._store._set({
      messages: same ? shown : messages,
      status,
      error: error ?? this.#error ?? this.#transcript._error,
      ...windowOf(this.#query),
    })
    for (const row of rows) {
      if (row.status === 'waiting' && this.#isMine(row))
        this.#tools._offer(row, this.#askedHere.has(questionIdOf(row.id)))
    }
  }

  #entryOf(row: ShownRow): ChatEntry {
    const entry = this.#entries.get(row) ?? entryOf(row, (part) => this.#storedParts.show(part))
    this.#entries.set(row, entry)
    return entry
  }

  #fail(error: unknown): void {
    this.#error = error instanceof TidewireError ? error : new TidewireError('DATA_INVALID', { cause: String(error) })
    this.#show()
  }

  async _attempt(action: () => Promise<unknown>): Promise<boolean> {
    this.#error = undefined
    try {
      await action()
      return true
    } catch (error) {
      this.#fail(error)
      return false
    }
  }

  /** Sends an action, and keeps it pending until the rows show it. */
  async #act(action: Action, question?: ChatEntry) {
    const pending: Pending = { _id: action.id, _person: this.#client._context.connection.person, _question: question }
    const answer = this.#post(action)
    pending._answered = answer.catch(() => {})
    this.#pending.add(pending)
    this.#show()
    try {
      pending._version = (await answer).version
      this.#expire(pending)
    } catch {
      this.#pending.delete(pending)
    }
    this.#show()
    return answer
  }

  #expire(pending: Pending): void {
    const timer = setTimeout(() => {
      const isBehind = this.#query.status === 'stale' || this.#query.status === 'loading'
      if (isBehind && this.#pending.has(pending)) return this.#expire(pending)
      if (this.#pending.delete(pending)) this.#show()
    }, SHOW_MS)
    // Outside a browser, this must not keep the process alive.
    ;(timer as { unref?: () => void }).unref?.()
  }

  /** Returns what an action needs to know about the turn of a message. */
  #turnOf(messageId: string | undefined): { readonly id: string; readonly stream: string | null } {
    if (messageId === undefined) throw new TidewireError('RECORD_GONE', { cause: 'the chat has no message' })
    const id = questionIdOf(messageId)
    return { id, stream: this.#find(replyIdOf(id))?.stream ?? null }
  }

  #actOnOwn(action: Action, question?: ChatEntry): Promise<unknown> {
    // An action on another user's turn is refused, and must not make this page run their tools.
    const author = this.#find(action.id)?.author
    if (author === undefined || author === this.#user) this.#askedHere.add(action.id)
    return this.#act(action, question)
  }

  async _sendMessage({ text, files: given, metadata, messageId }: ArgumentOf<'sendMessage'>): Promise<unknown> {
    const attached = Array.from(given ?? [])
    // A question shows at once unless its files must be read.
    const files = attached.every(isEncoded) ? attached : await Promise.all(attached.map(encodeFile))
    const parts = [...files.map((file) => ({ ...file, type: 'file' })), ...(text ? [{ type: 'text', text }] : [])]
    const question: Question = changed({ parts }, { metadata })
    if (messageId !== undefined) return this.#actOnOwn({ type: 'edit', ...this.#turnOf(messageId), question })
    this._jumpToNewest()
    const id = randomId()
    const entry: ChatEntry = { id, role: 'user', ...question, author: this.#user ?? '', status: 'sending' }
    return this.#actOnOwn({ type: 'send', id, question }, entry)
  }

  _jumpToNewest(): void {
    if (this.#query.hasPrevious) this._pages?.current.jumpToStart()
  }

  _regenerate(messageId = this.#transcript._rows.filter((row) => !isPlain(row)).at(-1)?.id): Promise<unknown> {
    return this.#actOnOwn({ type: 'regenerate', ...this.#turnOf(messageId) })
  }

  _retry(messageId: string | undefined): Promise<unknown> {
    const last = this.#transcript._rows.filter((row) => !isPlain(row) && this.#isMine(row)).at(-1)
    return this.#actOnOwn({ type: 'retry', ...this.#turnOf(messageId ?? last?.id) })
  }

  async _remove(messageId: string | undefined): Promise<void> {
    const { id } = this.#turnOf(messageId)
    const earlier = [...this.#pending].filter(({ _id }) => _id === id)
    // A removal must not overtake the request that stores the question.
    await Promise.all(earlier.map(({ _answered }) => _answered))
    try {
      await this.#post({ type: 'remove', id })
    } catch (error) {
      // A repeated request finds nothing to remove.
      if ((error as TidewireError).code !== 'RECORD_GONE' || this.#find(id)) throw error
    }
    for (const pending of earlier) this.#pending.delete(pending)
    this.#show()
  }

  async _approve({ id, approved, reason }: ArgumentOf<'addToolApprovalResponse'>): Promise<unknown> {
    const reply = await this.#pausedReply((call) => call.approval?.id === id)
    return this.#actOnOwn({
      type: 'approve',
      id: questionIdOf(reply.id),
      approval: changed({ id }, { approved, reason }),
    })
  }

  async _addOutput({ toolCallId, output, errorText }: ArgumentOf<'addToolOutput'>): Promise<unknown> {
    const reply = await this.#pausedReply((call) => call.toolCallId === toolCallId)
    return this.#actOnOwn({ type: 'output', ...this.#turnOf(reply.id), toolCallId, output, errorText })
  }

  /**
   * Returns the reply that has a tool call. A user can respond to a call while other tools of its
   * step still run, and the response then waits for them.
   */
  async #pausedReply(fits: (call: ToolPart) => boolean): Promise<ChatRow> {
    const found = this.#transcript._rows.filter(({ message }) => toolsOf(message).some(fits))
    const reply = found.filter((row) => this.#isMine(row)).at(-1) ?? found.at(-1)
    if (!reply) throw new TidewireError('RECORD_GONE', { cause: 'the chat has no such tool call' })
    let unsubscribe = () => {}
    await new Promise<void>((resolve) => {
      unsubscribe = this._store.subscribe(() => {
        const now = this.#find(reply.id)
        if (now?.status !== 'streaming' || now.stream !== reply.stream) resolve()
      })
    })
    unsubscribe()
    return reply
  }

  async _stop({ messageId, onlyMine }: ArgumentOf<'stop'>): Promise<unknown> {
    const pending = [...this.#pending]
    const unfinished = this.#transcript._rows.filter(({ status }) => status === 'streaming' || status === 'waiting')
    let ids = [...pending.map(({ _id }) => _id), ...unfinished.filter((row) => this.#isMine(row)).map(({ id }) => id)]
    if (messageId !== undefined) ids = [messageId]
    else if (!ids.length && !onlyMine)
      ids = unfinished.filter(({ status }) => status === 'streaming').map(({ id }) => id)
    // A stop must not overtake the request that starts the model.
    await Promise.all(pending.map(({ _answered }) => _answered))
    return Promise.all([...new Set(ids.map(questionIdOf))].map((id) => this.#act({ type: 'stop', id })))
  }
}
