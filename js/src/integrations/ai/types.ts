/** What Tidewire needs to know of the AI SDK's `UIMessage`. */
export interface ChatMessage {
  readonly id: string
  readonly role: 'system' | 'user' | 'assistant'
  readonly metadata?: unknown
  readonly parts: readonly { readonly type: string }[]
}

/**
 * How far a reply has come. A question is always `complete`.
 * - `streaming`: the model is writing.
 * - `waiting`: it needs an approval or the result of a client tool.
 * - `complete`: the model has finished.
 * - `stopped`: a user has stopped it.
 * - `interrupted`: its writer has died.
 * - `failed`: the model or the writer had an error.
 */
export type ChatRowStatus = 'streaming' | 'waiting' | 'complete' | 'stopped' | 'interrupted' | 'failed'

/** How a reply has ended, if it was not in the usual way. */
export interface ReplyEnding {
  /** What the SDK's `onError` has returned, or the message of a `Refusal`. */
  readonly errorText?: string
  /** Why the model has ended early: `length`, `content-filter` or `error`. */
  readonly finishReason?: string
}

/** The message in the row of a reply. */
export interface ReplyMessage extends ChatMessage, ReplyEnding {
  /** While a reply is regenerated: the old one, and the ids of the rows that follow it. */
  readonly replaces?: { readonly reply?: Pick<ChatRow, 'message' | 'status'>; readonly later: readonly string[] }
}

/** A question or a reply, as the application stores it. Each member is a column. */
export interface ChatRow<Message extends ChatMessage = ChatMessage> {
  /** The primary key. That of a reply is its question's, followed by `.reply`. */
  readonly id: string
  readonly chat: string
  /** Counts the questions of a chat. A reply has the position of its question. */
  readonly position: number
  /** The user who has asked, also in a reply. */
  readonly author: string
  /** While a reply is streaming, this is what it had when the stream began. */
  readonly message: Message
  readonly status: ChatRowStatus
  /** The latest stream of a reply. */
  readonly stream: string | null
  /** Which page runs the client tools of a reply, and until when. */
  readonly claim: string | null
  /** Rises with each update. */
  readonly version: number
}

/**
 * A {@link ChatRow} as a database returns it. `message` may be JSON text, and the numbers and ids
 * may be of either type. A row without `message` is a plain message between users, which has the
 * columns `body` and `created_at` (or `createdAt`).
 */
export type StoredChatRow = { readonly [Column in keyof ChatRow]: unknown }

/** The further columns of a table that can have plain messages. */
export interface OwnColumns {
  readonly body?: unknown
  readonly created_at?: unknown
  readonly createdAt?: unknown
}

/**
 * The application's table of messages. No method needs a transaction, but `insert` and `update`
 * must each be one atomic statement: they are what lets only one of two requests call the model.
 */
export interface ChatStorage<Message extends ChatMessage = ChatMessage> {
  /**
   * Returns the rows of a chat, or its newest ones, in any order. It must see all earlier writes.
   * The model sees only these rows, and users can act only on these.
   */
  load(chat: string): Promise<readonly StoredChatRow[]>
  /** Inserts a row unless its id exists, and returns whether it has. */
  insert(row: ChatRow<Message>): Promise<boolean>
  /** Replaces the row with the same id if that still has `version`, and returns whether it has. */
  update(row: ChatRow<Message>, version: number): Promise<boolean>
  /** Deletes the rows that a user has removed, or has made obsolete by editing or regenerating. */
  remove(ids: string[]): Promise<unknown>
  /** Keeps files and other large parts out of the rows. Default: they stay in `message`. */
  readonly fileStore?: ChatFileStore | undefined
}

/** Keeps large content as text, by its chat and an id of 64 hexadecimal digits. */
export interface ChatFileStore {
  /** May be called again with the same id, and then has the same content. */
  put(chat: string, id: string, content: string): Promise<unknown>
  /** Returns undefined unless this very chat has the id. */
  get(chat: string, id: string): Promise<string | undefined>
  remove(chat: string, ids: string[]): Promise<unknown>
}

/** A part of a message or a chunk of a stream, with whatever members its type has. */
export type Part = { readonly type: string; readonly [member: string]: unknown }

export interface Approval {
  readonly id: string
  readonly approved?: boolean
  readonly reason?: string
  readonly isAutomatic?: boolean
}

export interface ToolPart extends Part {
  readonly toolCallId: string
  readonly state: string
  readonly approval?: Approval
}

/** The parts and metadata of a question, as a page sends them. */
export interface Question {
  readonly parts: readonly Part[]
  readonly metadata?: unknown
}

/**
 * What a page asks of the chat's endpoint. `id` is always that of a question, and `stream` is the
 * stream of its reply as the page has seen it, which makes a repeated or late action harmless.
 */
export type Action =
  | { readonly type: 'send'; readonly id: string; readonly question: Question }
  | { readonly type: 'edit'; readonly id: string; readonly question: Question; readonly stream: string | null }
  | { readonly type: 'regenerate'; readonly id: string; readonly stream: string | null }
  | { readonly type: 'retry'; readonly id: string; readonly stream: string | null }
  | { readonly type: 'approve'; readonly id: string; readonly approval: Approval }
  | {
      readonly type: 'output'
      readonly id: string
      readonly stream: string | null
      readonly toolCallId: string
      readonly output?: unknown
      readonly errorText?: string | undefined
    }
  | {
      readonly type: 'claim' | 'release'
      readonly id: string
      readonly stream: string | null
      readonly page: string
      /** The calls that the page will run. An older page does not say, and may run all. */
      readonly calls?: readonly unknown[] | undefined
    }
  | { readonly type: 'stop' | 'settle' | 'remove'; readonly id: string }

/** The endpoint's answer to an action. */
export interface Answer {
  /** The version that the reply's row has at least. */
  readonly version: number
  /** For a claim that is granted: the tool calls that still lack a result. */
  readonly calls?: readonly string[]
}
