import { canonical } from '../../util/checksum.js'
import { TidewireError } from '../../util/error.js'
import type { Files } from './files.js'
import { guardTools, type ReplyTools } from './guard-tools.js'
import { historyOf } from './history.js'
import {
  awaitsOutput,
  awaitsUser,
  changed,
  isOutput,
  partsOf,
  stateAfterDecision,
  toolsOf,
  withPart,
  withParts,
} from './parts.js'
import type { Chunks } from './recorder.js'
import type { Replies, Run } from './replies.js'
import { cutShort, type Ending, endedEarly, isPlain, questionIdOf, replyIdOf } from './rows.js'
import { continuedParts, retriedParts } from './steps.js'
import { wellFormed } from './text.js'
import type { Action, Answer, Approval, ChatMessage, ChatRow, Question, ReplyMessage, ToolPart } from './types.js'

/** How long a page keeps the client tools of a reply without asking again. */
export const CLAIM_MS = 30_000
/** How often an action is decided again because another request has changed its row. */
const ATTEMPTS = 16
/** The result of a client tool that must not be repeated, and whose page has gone. */
const ABANDONED = {
  state: 'output-error',
  errorText: 'The page closed before this call had a result. The tool may or may not have run.',
  outcomeUnknown: true,
}

export interface TurnContext {
  readonly _chat: string
  readonly _user: string
  readonly _files: Files
  readonly _maxHistoryLength: number | undefined
  readonly _repeatClientTools: boolean
  readonly _replies: Replies
  readonly _callModel: (call: ModelCall) => Chunks | PromiseLike<Chunks>
}

export interface ModelCall extends ReplyTools {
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
    const rows = await context._replies._load(({ id }) => id === replyIdOf(action.id) && action.type !== 'remove')
    const answer = await new Turn(context, action.id, rows)._perform(action)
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
    if (!question)
      throw new TidewireError('RECORD_GONE', { cause: 'the chat has no such message, or it is too old to change' })
    switch (action.type) {
      case 'edit':
        return this.#edit(question, action)
      case 'regenerate':
        return this.#regenerate(question, action)
      case 'retry':
        return this.#retry(question, action)
      case 'remove':
        return this.#remove(question)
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

  async #messageOf(question: Question): Promise<ChatMessage> {
    return { id: this.#id, role: 'user', ...(await this.#context._files.admit(question)) }
  }

  /** Whether saving a message would leave a row as it is. */
  async #isSaved(message: ChatMessage, row: ChatRow): Promise<boolean> {
    const forms = [message, (await this.#context._files.split(message)).message]
    return forms.some((form) => canonical(form) === canonical(row.message))
  }

  /** Whether the reply has had another stream since a page saw it, as after the same action. */
  #hasMovedOn(seen: string | null): boolean {
    return (this.#reply?.stream ?? null) !== seen
  }

  /** Begins the reply anew. */
  #begin(question: ChatRow, replaces?: ReplyMessage['replaces']): Promise<Run | undefined> {
    const id = replyIdOf(this.#id)
    const message = changed<ChatMessage>({ id, role: 'assistant', parts: [] }, { replaces })
    return this.#context._replies._begin(this.#reply ?? { ...question, id, version: 0 }, message)
  }

  #run(run: Run, question: ChatMessage): Answer {
    const { _replies: replies, _files: files, _callModel: callModel, _user: user } = this.#context
    const reply = run._row.message
    const turn = reply.parts.length ? [question, withParts(reply, continuedParts(reply))] : [question]
    const authors = new Map(this.#earlier.map(({ message, author }) => [message.id, author]))
    replies._write(run, async (recorder) => {
      const history = historyOf(this.#earlier, this.#context._maxHistoryLength)
      return callModel({
        // This is a copy, so the row's message stays as it is, whatever the application does.
        messages: wellFormed(await files.restore(history, turn)),
        signal: recorder.signal,
        authorOf: ({ id }) => authors.get(id) ?? user,
        guardTools: (tools, allow) => guardTools(recorder, tools, allow),
      })
    })
    return { version: run._row.version }
  }

  async #send(asked: Question): Result {
    if (this.#reply) return this.#unchanged()
    const question = this.#question ?? (await this.#insertQuestion(asked))
    if (!question) return undefined
    const run = await this.#begin(question)
    return run && this.#run(run, question.message)
  }

  async #insertQuestion(asked: Question): Promise<ChatRow | undefined> {
    return this.#context._replies._insert({
      id: this.#id,
      chat: this.#context._chat,
      position: this.#earlier.reduce((last, row) => Math.max(last, row.position), 0) + 1,
      author: this.#context._user,
      message: await this.#messageOf(asked),
      status: 'complete',
      stream: null,
      claim: null,
      version: 1,
    })
  }

  #requireOwnLaterRows(): void {
    if (this.#later.some(({ author }) => author !== this.#context._user))
      throw conflict('other users have written since, and their messages would be removed')
  }

  /** Replaces the question and its reply, and removes all that follows them, as the SDK does. */
  async #edit(question: ChatRow, action: ActionOf<'edit'>): Result {
    const { _replies: replies } = this.#context
    const message = await this.#messageOf(action.question)
    if (this.#hasMovedOn(action.stream)) {
      if (await this.#isSaved(message, question)) return this.#unchanged()
      throw conflict('the message has been changed elsewhere')
    }
    this.#requireOwnLaterRows()
    const run = await this.#begin(question)
    if (!run) return undefined
    try {
      const edited = await replies._update(question, { message })
      if (!edited) throw conflict('the message has been changed elsewhere')
      await replies._remove(this.#later)
      if (this.#reply) await replies._stop(this.#reply)
      return this.#run(run, edited.message)
    } catch (error) {
      await run._writer.fail()
      throw error
    }
  }

  /** Begins a reply whose first output replaces the old one, and removes all that follows it. */
  async #regenerate(question: ChatRow, { stream }: ActionOf<'regenerate'>): Result {
    if (this.#hasMovedOn(stream)) return this.#unchanged()
    this.#requireOwnLaterRows()
    if (this.#reply?.status === 'streaming') return this.#stop()
    const later = this.#later.map(({ id }) => id)
    const run = await this.#begin(question, changed({ later }, { reply: this.#replyToKeep() }))
    return run && this.#run(run, question.message)
  }

  #replyToKeep(): Ending | undefined {
    if (!this.#reply || !partsOf(this.#reply.message).some(isOutput)) return undefined
    const { message, status } = this.#reply
    // If it came back as waiting, its client tools would run a second time.
    return status === 'waiting' ? cutShort(message, 'stopped') : { message, status }
  }

  /** Continues a reply that has ended early. Its tool calls and all later turns stay. */
  async #retry(question: ChatRow, { stream }: ActionOf<'retry'>): Result {
    if (this.#hasMovedOn(stream)) return this.#unchanged()
    const reply = this.#reply
    if (reply && !endedEarly(reply)) throw conflict(`the reply is ${reply.status}, so there is nothing to retry`)
    const run = reply
      ? await this.#context._replies._begin(reply, withParts(reply.message, retriedParts(reply)))
      : await this.#begin(question)
    return run && this.#run(run, question.message)
  }

  async #remove(question: ChatRow): Result {
    await this.#context._replies._remove(this.#reply ? [question, this.#reply] : [question])
    return { version: 0 }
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
    const state = stateAfterDecision(call, approval.approved)
    return this.#respond(call, { state, approval: { ...call.approval, ...approval } })
  }

  async #addOutput({ toolCallId, output, errorText, stream }: ActionOf<'output'>): Result {
    const call = this.#findCall((call) => call.toolCallId === toolCallId)
    const result =
      errorText === undefined ? { state: 'output-available', output } : { state: 'output-error', errorText }
    const reply = this.#reply as ChatRow
    if (await this.#isSaved(withPart(reply.message, call, result), reply)) return this.#unchanged()
    if (!awaitsOutput(call) || this.#reply?.stream !== stream)
      throw conflict('the tool call does not wait for a result')
    return this.#respond(call, result)
  }

  /** Saves a response to a tool call. The last one that the reply waits for continues it. */
  async #respond(call: ToolPart, response: object): Result {
    const reply = this.#reply
    if (reply?.status !== 'waiting') throw conflict('the reply does not wait for a response')
    const message = withPart(reply.message, call, { ...response, startedBy: undefined })
    if (toolsOf(message).some(awaitsUser)) return this.#update(reply, { message })
    const run = await this.#context._replies._begin(reply, message)
    return run && this.#run(run, (this.#question as ChatRow).message)
  }

  /** Lets one page at a time run the client tools of the reply. */
  async #claim({ type, page, stream, calls: wanted }: ActionOf<'claim' | 'release'>): Result {
    const reply = this.#reply
    if (reply?.status !== 'waiting' || reply.stream !== stream) return this.#unchanged()
    const [holder, until] = reply.claim?.split(' ') ?? []
    if (type === 'release') return holder === page ? this.#update(reply, { claim: null }) : this.#unchanged()
    if (holder !== page && Number(until) > Date.now()) return this.#unchanged()
    const calls = toolsOf(reply.message).filter(awaitsOutput)
    const abandoned = calls.find(({ startedBy }) => startedBy !== undefined && startedBy !== page)
    if (abandoned) {
      await this.#respond(abandoned, ABANDONED)
      return undefined // The next reading finds the calls that are left.
    }
    let { message } = reply
    if (!this.#context._repeatClientTools) {
      const starting = calls.filter(({ toolCallId }) => !wanted || wanted.includes(toolCallId))
      for (const call of starting) message = withPart(message, call, { startedBy: page })
    }
    const answer = await this.#update(reply, { message, claim: `${page} ${Date.now() + CLAIM_MS}` })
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
