/** What a page knows of a chat, and what it can do. */
import type { Client } from '../../client/client.js'
import type { InitialRows, QueryRef } from '../../definitions/definitions.js'
import type { TidewireError } from '../../util/error.js'
import type { Observable } from '../../util/observable.js'
import type { ClientTool } from './client-tools.js'
import type { EndpointOptions } from './post.js'
import type { ChatMessage, ChatRowStatus, ReplyEnding } from './types.js'

export type DataPart = { readonly type: string; readonly id?: string; readonly data: unknown }

/** Options of `createChat`. */
export interface ChatOptions<Row = unknown> extends EndpointOptions {
  readonly id: string | number
  /** A live query of the chat's rows, with all their columns. A paginated one is newest first. */
  readonly query: QueryRef<Row>
  /** What `read` of `tidewire/server` gave for the query. The chat begins with these rows. */
  readonly initial?: InitialRows | undefined
  /** The client tools, by name. One page of the user who has asked runs each call. */
  readonly tools?: Readonly<Record<string, ClientTool>> | undefined
  /**
   * Gets the data parts of the replies that are being written, also the transient ones. A page that
   * opens meanwhile gets them from the beginning of the stream.
   */
  readonly onData?: ((part: DataPart, reply: { readonly messageId: string }) => void) | undefined
  /** Default: the newest client that the page has made. */
  readonly client?: Client | undefined
}

/** A message of the AI SDK, with what its row says about it. */
export type ChatEntry<Message extends ChatMessage = ChatMessage, Row = unknown> = Message &
  ReplyEnding & {
    /** The user who has asked, also in a reply. */
    readonly author: string
    /**
     * A question is `sending` until its row arrives. So is a plain message until the server has it,
     * with `markPending` of `tidewire/local`.
     */
    readonly status: ChatRowStatus | 'sending'
    /** The query's row, for its other columns and its includes. A `sending` question has none. */
    readonly row?: Row
  }

export interface ChatState<Message extends ChatMessage = ChatMessage, Row = unknown> {
  /** Each is the same object until it changes. */
  readonly messages: readonly ChatEntry<Message, Row>[]
  /**
   * - `loading`: the messages have not arrived yet.
   * - `submitted`: an action of this page does not show yet.
   * - `streaming`: a reply is being written, for any user.
   */
  readonly status: 'loading' | 'submitted' | 'streaming' | 'ready'
  /** Why the last action has failed, or why the chat cannot be read. */
  readonly error: TidewireError | undefined
}

/** A file of a question. `url` may be a data URL. */
export interface ChatFile {
  readonly mediaType: string
  readonly url: string
  readonly filename?: string | undefined
}

/**
 * What a user can do. Each action resolves with whether it has succeeded, and otherwise sets
 * `error`. Only the user who has asked can edit, regenerate, approve and add a result.
 */
export interface ChatActions {
  /** Asks a question. With `messageId`, it replaces that question and all that follows it. */
  sendMessage(message: {
    readonly text?: string | undefined
    readonly files?: readonly ChatFile[] | undefined
    readonly metadata?: unknown
    readonly messageId?: string | undefined
  }): Promise<boolean>
  /** Replaces a reply, by default the last, and removes all that follows it. */
  regenerate(options?: { readonly messageId?: string | undefined }): Promise<boolean>
  addToolApprovalResponse(response: {
    readonly id: string
    readonly approved: boolean
    readonly reason?: string | undefined
  }): Promise<boolean>
  /** Gives the result of a client tool that is not in `tools`, such as a question to the user. */
  addToolOutput(result: {
    readonly toolCallId: string
    readonly output?: unknown
    readonly errorText?: string | undefined
  }): Promise<boolean>
  /** Stops a reply. By default that is all of the user's, or else all that are being written. */
  stop(options?: { readonly messageId?: string | undefined }): Promise<boolean>
}

/** A chat. It follows its rows, and runs client tools, while somebody is subscribed to it. */
export interface Chat<Message extends ChatMessage = ChatMessage, Row = unknown>
  extends Observable<ChatState<Message, Row>>,
    ChatActions {}

/** Where the shown messages are in the whole chat. All is false unless its query has a `page`. */
export interface ChatWindow {
  readonly hasOlder: boolean
  /** The window has reached its `max`, and has moved away from the newest messages. */
  readonly hasNewer: boolean
  /** Other messages were requested. The shown ones stay live until they arrive. */
  readonly loadingMore: boolean
}

/** The moves of a chat's window. They do nothing unless its query has a `page`. */
export interface ChatMoves {
  readonly loadOlder: () => void
  readonly loadNewer: () => void
  /** Shows the newest messages, and follows them. A new question does that by itself. */
  readonly jumpToNewest: () => void
}

/** A {@link Chat} with its pagination. */
export interface PagedChat<Message extends ChatMessage = ChatMessage, Row = unknown>
  extends Observable<ChatState<Message, Row> & ChatWindow>,
    ChatActions,
    ChatMoves {}

/** The state of a {@link PagedChat} with its actions. */
export interface PagedChatHook<Message extends ChatMessage = ChatMessage, Row = unknown>
  extends ChatState<Message, Row>,
    ChatWindow,
    ChatActions,
    ChatMoves {}

/** The actions that a {@link ChatSession} adds to {@link ChatActions}, or extends. */
export interface SessionActions {
  /** Asks a question. With `messageId`, it replaces that question and all that follows it. */
  sendMessage(message: {
    readonly text?: string | undefined
    /** This may be the `FileList` of an input. */
    readonly files?: ArrayLike<ChatFile | File> | null | undefined
    readonly metadata?: unknown
    readonly messageId?: string | undefined
  }): Promise<boolean>
  /**
   * Stops a reply, by default all of the user's. If the user has none, it stops all that are being
   * written, unless `onlyMine` is set.
   */
  stop(options?: { readonly messageId?: string | undefined; readonly onlyMine?: boolean | undefined }): Promise<boolean>
  /** Continues a reply that has ended early, by default the user's last, after its last tool. */
  retry(options?: { readonly messageId?: string | undefined }): Promise<boolean>
  /** Deletes a question of the user and its reply, given the id of either. Later turns stay. */
  remove(options: { readonly messageId: string }): Promise<boolean>
}

/** What `createChat` gives. */
export interface ChatSession<Message extends ChatMessage = ChatMessage, Row = unknown>
  extends PagedChat<Message, Row>,
    SessionActions {
  sendMessage: SessionActions['sendMessage']
  stop: SessionActions['stop']
}

/** What `useLiveChat` gives, in every framework. */
export interface ChatSessionHook<Message extends ChatMessage = ChatMessage, Row = unknown>
  extends PagedChatHook<Message, Row>,
    SessionActions {
  sendMessage: SessionActions['sendMessage']
  stop: SessionActions['stop']
}
