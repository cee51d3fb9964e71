import type { TidewireError } from '../../util/error.js'
import { randomId } from '../../util/id.js'
import { awaitsOutput, toolNameOf, toolsOf } from './parts.js'
import { pause } from './post.js'
import { questionIdOf, replyIdOf } from './rows.js'
import type { Action, Answer, ChatRow, ToolPart } from './types.js'

/** A tool that runs in the page. It gets the model's input, and returns the output or throws. */
export type ClientTool = (input: never, call: { readonly toolCallId: string }) => unknown

/** A page that has not asked lets the one that has come first. */
const HEAD_START_MS = 1000
/** How often a page asks for the tools that another one has. */
const CLAIM_RETRY_MS = 2000
/** This is a third of the time for which the handler grants a claim. */
const RENEWAL_MS = 10_000

export interface ClientToolsHost {
  _tools(): Readonly<Record<string, ClientTool>> | undefined
  _post(action: Action): Promise<Answer>
  /** Returns a reply as the page shows it now, if it does. */
  _find(id: string): ChatRow | undefined
  _failed(error: unknown): void
}

/**
 * Runs the client tools of a user's replies. The user may have several pages, so each first claims
 * the reply from the handler, and keeps that claim while its tools run. If the page goes away
 * meanwhile, another one, or the same after a reload, runs the tools that lack a result, as far as
 * the handler allows.
 */
export class ClientTools {
  readonly #host: ClientToolsHost
  readonly #page = randomId()
  /** The streams of the replies that this page is attending to. */
  readonly #attended = new Set<string | null>()
  /** What the tools of this page have returned, by stream and call, until the handler has it. */
  readonly #results = new Map<string, Promise<object>>()
  /** Each ends the wait for the tools of one claim. */
  readonly #interruptions = new Set<() => void>()

  constructor(host: ClientToolsHost) {
    this.#host = host
  }

  /** Attends to a reply of the user, if it waits for a tool of this page. */
  _offer(reply: ChatRow, askedHere: boolean): void {
    if (this.#attended.has(reply.stream) || !this.#callsOf(reply).length) return
    this.#attended.add(reply.stream)
    this.#attend(reply, askedHere).then(
      () => this.#attended.delete(reply.stream),
      // The reply stays attended, so that a refusal is not asked for again and again.
      (error: unknown) => this.#host._failed(error),
    )
  }

  /** Gives up all claims, because a tool such as a dialog may never end once its chat is gone. */
  _leave(): void {
    for (const interrupt of this.#interruptions) interrupt()
  }

  #callsOf(reply: ChatRow | undefined): ToolPart[] {
    if (reply?.status !== 'waiting') return []
    const tools = this.#host._tools() ?? {}
    return toolsOf(reply.message).filter((call) => awaitsOutput(call) && Object.hasOwn(tools, toolNameOf(call)))
  }

  async #attend({ id, stream }: ChatRow, askedHere: boolean): Promise<void> {
    await pause(askedHere ? 0 : HEAD_START_MS)
    for (;;) {
      const reply = this.#host._find(id)
      const calls = reply?.stream === stream ? this.#callsOf(reply) : []
      if (!calls.length) return
      try {
        await this.#claimAndRun(questionIdOf(id), stream, calls)
      } catch (error) {
        if ((error as TidewireError).retryAfterMs === undefined) throw error
      }
      await pause(CLAIM_RETRY_MS)
    }
  }

  async #claimAndRun(id: string, stream: string | null, calls: readonly ToolPart[]): Promise<void> {
    const callIds = calls.map(({ toolCallId }) => toolCallId)
    const claim = { type: 'claim', id, stream, page: this.#page, calls: callIds } as const
    const release = () => void this.#host._post({ ...claim, type: 'release' }).catch(() => {})
    const renewal = setInterval(() => this.#host._post(claim).catch(() => {}), RENEWAL_MS)
    globalThis.addEventListener?.('pagehide', release)
    let interrupt = () => {}
    const interrupted = new Promise<'interrupted'>((resolve) => {
      interrupt = () => resolve('interrupted')
    })
    this.#interruptions.add(interrupt)
    try {
      const { calls: open = [] } = await this.#host._post(claim)
      const isShown = this.#host._find(replyIdOf(id)) !== undefined
      const mine = calls.filter(({ toolCallId }) => isShown && open.includes(toolCallId))
      // A tool that ends after an interruption still sends its result, which counts if it is first.
      const runs = Promise.all(mine.map((call) => this.#run(id, stream, call)))
      const outcome = await Promise.race([interrupted, runs])
      if (outcome === 'interrupted') release()
    } finally {
      this.#interruptions.delete(interrupt)
      clearInterval(renewal)
      globalThis.removeEventListener?.('pagehide', release)
    }
  }

  async #run(id: string, stream: string | null, call: ToolPart): Promise<void> {
    const { toolCallId } = call
    const key = `${stream} ${toolCallId}`
    const result = this.#results.get(key) ?? this.#execute(call)
    this.#results.set(key, result)
    const action = { type: 'output', id, stream, toolCallId } as const
    try {
      await this.#host._post({ ...action, ...(await result) })
    } catch (error) {
      const { code, message } = error as TidewireError
      // The model learns of an output that cannot be sent. After a conflict, it needs none.
      if (['DATA_INVALID', 'BODY_INVALID', 'BODY_TOO_LARGE'].includes(code))
        await this.#host._post({ ...action, errorText: message })
      else if (code !== 'CONFLICT' && code !== 'RECORD_GONE') throw error
    }
    this.#results.delete(key)
  }

  async #execute(call: ToolPart): Promise<object> {
    try {
      const tool = this.#host._tools()?.[toolNameOf(call)] as ClientTool
      return { output: await tool(call.input as never, { toolCallId: call.toolCallId }) }
    } catch (error) {
      return { errorText: error instanceof Error ? error.message : String(error) }
    }
  }
}
