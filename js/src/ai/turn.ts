import { TidewireError } from '../error.js'
import { canonical } from '../query/checksum.js'
import { awaitsOutput, awaitsUser, toolsOf, withPart } from './parts.js'
import type { Chunks, Replies, Run } from './replies.js'
import { cutShort, historyOf, isPlain, questionIdOf, replyIdOf } from './rows.js'
import type { Action, Answer, Approval, ChatMessage, ChatRow, ChatStorage, Question, ToolPart } from './types.js'

/** How long a page keeps the client tools of a reply without asking again. */
export const CLAIM_MS = 30_000
/** How often an action is decided again because another request has changed its row. */
const ATTEMPTS = 16

export interface TurnContext {
  readonly _chat: string
  readonly _user: string
  readonly _storage: ChatStorage
  readonly _replies: Replies
  readonly _callModel: (call: ModelCall) => Chunks | PromiseLike<Chunks>
}

export interface ModelCall {
  readonly messages: ChatMessage[]
  readonly signal: AbortSignal
  readonly authorOf: (message: { readonly id: string }) => string
}

type ActionOf<Type extends Action['type']> = Action & { readonly type: Type }

/** Undefined means that a row has changed meanwhile, so the action must be decided again. */
type Result = Promise<Answer | undefined>

const conflict = (cause: string) => new TidewireError('CONFLICT', { cause })

/** Performs a user's action. */
export async function perform(context: TurnContext, action: Action): Promise<Answer> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const answer = await new Turn(context, action.id, await context._replies._load())._perform(action)
    if (answer) return answer
  }
  throw conflict(
    'the message keeps changing, or its id is taken; storage.insert and storage.update return true for a write',
  )
}

/**
 * A question and its reply, as one reading of the chat shows them.
 *
 * The reply's row is the lock of the turn: only the request that inserts it, or updates it from the
 * version that it has read, calls the model. Only a turn's author may change it, but every user of
 * the chat may stop it.
 */
class Turn {
  readonly #context: TurnContext
  readonly #id: string
  readonly #question: ChatRow | undefined
  readonly #reply: ChatRow | undefined
  readonly #earlier: readonly ChatRow[]
  /** The questions and replies that follow. Plain messages do not depend on a turn. */
  readonly #later: readonly ChatRow[]

  constructor(context: TurnContext, id: string, rows: readonly ChatRow[]) {
    this.#context = context
    this.#id = id
    this.#question = rows.find((row) => row.id === id)
    this.#reply = rows.find((row) => row.id === replyIdOf(id))
    const index = this.#question ? rows.indexOf(this.#question) : rows.length
    this.#earlier = rows.slice(0, index)
    this.#later = rows.slice(index).filter((row) => !isPlain(row) && questionIdOf(row.id) !== id)
  }

  _perform(action: Action): Result {
    if (action.type === 'settle') return this.#unchanged()
    if (action.type === 'stop') return this.#stop()
    if ([this.#question, this.#reply].some((row) => row && row.author !== this.#context._user))
      throw new TidewireError('WRITE_FORBIDDEN', { cause: 'the message is that of another user' })
    if ([this.#question, this.#reply].some((row) => row && isPlain(row)))
      throw conflict('the message is a plain one, and not a question to the model')
    if (action.type === 'send') return this.#send(action.question)
    const question = this.#question
    if (!question) throw new TidewireError('RECORD_GONE', { cause: 'the chat has no such message' })
    switch (action.type) {
      case 'edit':
      case 'regenerate':
        return this.#restart(question, action)
      case 'approve':
        return this.#approve(action.approval)
      case 'output':
        return this.#addOutput(action)
      default:
        return this.#claim(action as ActionOf<'claim' | 'release'>)
    }
  }

  async #unchanged(): Result {
    return { version: this.#reply?.version ?? 0 }
  }

  async #update(reply: ChatRow, changes: Partial<ChatRow>): Promise<Answer | undefined> {
    const next = await this.#context._replies._update(reply, changes)
    return next && { version: next.version }
  }

  #messageOf(question: Question): ChatMessage {
    return { id: this.#id, role: 'user', ...question }
  }

  /** Begins the reply anew. */
  #begin(question: ChatRow): Promise<Run | undefined> {
    const id = replyIdOf(this.#id)
    return this.#context._replies._begin(this.#reply ?? { ...question, id, version: 0 }, {
      id,
      role: 'assistant',
      parts: [],
    })
  }

  #run(run: Run, ...turn: ChatMessage[]): Answer {
    const messages = [...historyOf(this.#earlier), ...turn]
    const { _replies: replies, _callModel: callModel, _user: user } = this.#context
    const authors = new Map(this.#earlier.map(({ message, author }) => [message.id, author]))
    const authorOf: ModelCall['authorOf'] = ({ id }) => authors.get(id) ?? user
    // The row's message must stay as it is, whatever the application does with its copy.
    replies._write(run, (signal) => callModel({ messages: structuredClone(messages), signal, authorOf }))
    return { version: run._row.version }
  }

  async #send(asked: Question): Result {
    if (this.#reply) return this.#unchanged()
    const { _chat: chat, _user: author, _storage: storage } = this.#context
    const position = this.#earlier.reduce((last, row) => Math.max(last, row.position), 0) + 1
    const message = this.#messageOf(asked)
    const question: ChatRow = this.#question ?? {
      id: this.#id,
      chat,
      position,
      author,
      message,
      status: 'complete',
      stream: null,
      claim: null,
      version: 1,
    }
    if (!this.#question && !(await storage.insert(question))) return undefined
    const run = await this.#begin(question)
    return run && this.#run(run, question.message)
  }

  /** Replaces the reply, and removes all that follows it, as the SDK does. */
  async #restart(question: ChatRow, action: ActionOf<'edit' | 'regenerate'>): Result {
    const { _replies: replies, _storage: storage, _user: user } = this.#context
    const message = action.type === 'edit' ? this.#messageOf(action.question) : question.message
    if ((this.#reply?.stream ?? null) !== action.stream) {
      if (canonical(message) === canonical(question.message)) return this.#unchanged()
      throw conflict('the message has been changed elsewhere')
    }
    if (this.#later.some(({ author }) => author !== user))
      throw conflict('other users have written since, and their messages would be removed')
    const run = await this.#begin(question)
    if (!run) return undefined
    try {
      if (action.type === 'edit' && !(await replies._update(question, { message })))
        throw conflict('the message has been changed elsewhere')
      if (this.#later.length) await storage.remove(this.#later.map(({ id }) => id))
      await Promise.all([this.#reply, ...this.#later].map((row) => row && replies._stop(row)))
    } catch (error) {
      await run._writer.fail()
      throw error
    }
    return this.#run(run, message)
  }

  /** Returns the newest tool call of the reply that fits. */
  #findCall(fits: (call: ToolPart) => boolean): ToolPart {
    const call = this.#reply && toolsOf(this.#reply.message).filter(fits).at(-1)
    if (!call) throw conflict('the reply has no such tool call, or has not paused for it yet')
    return call
  }

  #approve(approval: Approval): Result {
    const call = this.#findCall((call) => call.approval?.id === approval.id)
    if (call.approval?.approved === approval.approved) return this.#unchanged()
    if (call.state !== 'approval-requested') throw conflict('the tool call has been decided already')
    return this.#respond(call, { state: 'approval-responded', approval: { ...call.approval, ...approval } })
  }

  #addOutput({ toolCallId, output, errorText, stream }: ActionOf<'output'>): Result {
    const call = this.#findCall((call) => call.toolCallId === toolCallId)
    const result =
      errorText === undefined ? { state: 'output-available', output } : { state: 'output-error', errorText }
    if (canonical({ ...call, ...result }) === canonical(call)) return this.#unchanged()
    if (!awaitsOutput(call) || this.#reply?.stream !== stream)
      throw conflict('the tool call does not wait for a result')
    return this.#respond(call, result)
  }

  /** Saves a response to a tool call. The last one that the reply waits for continues it. */
  async #respond(call: ToolPart, response: object): Result {
    const reply = this.#reply
    if (reply?.status !== 'waiting') throw conflict('the reply does not wait for a response')
    const message = withPart(reply.message, call, response)
    if (toolsOf(message).some(awaitsUser)) return this.#update(reply, { message })
    const run = await this.#context._replies._begin(reply, message)
    return run && this.#run(run, (this.#question as ChatRow).message, message)
  }

  /** Lets one page at a time run the client tools of the reply. */
  async #claim({ type, page, stream }: ActionOf<'claim' | 'release'>): Result {
    const reply = this.#reply
    if (reply?.status !== 'waiting' || reply.stream !== stream) return this.#unchanged()
    const [holder, until] = reply.claim?.split(' ') ?? []
    if (type === 'release') return holder === page ? this.#update(reply, { claim: null }) : this.#unchanged()
    if (holder !== page && Number(until) > Date.now()) return this.#unchanged()
    const answer = await this.#update(reply, { claim: `${page} ${Date.now() + CLAIM_MS}` })
    const calls = toolsOf(reply.message).filter(awaitsOutput)
    return answer && { ...answer, calls: calls.map(({ toolCallId }) => toolCallId) }
  }

  async #stop(): Result {
    const reply = this.#reply
    if (reply?.status === 'waiting') return this.#update(reply, { ...cutShort(reply.message, 'stopped'), claim: null })
    if (reply?.status !== 'streaming') return this.#unchanged()
    // The next reading saves the reply, or finds that it had paused or gone on just before.
    await this.#context._replies._stop(reply)
    return undefined
  }
}
