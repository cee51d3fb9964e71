import { isRefusal } from '../../server/refusal.js'
import { type FlushingWriter, iteratorOf } from '../../server/stream.js'
import { within } from '../../server/webhook-runs.js'
import type { ClosedBy } from '../../stream/types.js'
import { hasResult, toolsOf } from './parts.js'
import type { ChatMessage, Part } from './types.js'

/** The chunks of the AI SDK's UI message stream. */
export type Chunks = ReadableStream<{ readonly type: string }> | AsyncIterable<{ readonly type: string }>

/** A call that is not among the chunks after this time is one that the application leaves out. */
const CALL_WAIT_MS = 5000

export interface RecorderHost {
  /** Closes the stream as a user's stop does. */
  stop(): Promise<void>
  /** Is called once, when the first text, file or tool call has been written. */
  firstOutput(): Promise<void>
  report(error: unknown): void
}

function isOutputChunk({ type, delta, providerExecuted }: Part): boolean {
  if (type === 'text-delta') return String(delta).trim() !== ''
  return type === 'file' || (type === 'tool-input-available' && !providerExecuted)
}

/** Writes the chunks of one model call to its stream, and knows which tool calls are in there. */
export class Recorder {
  /** All chunks as readers get them. After a stop, the stream has only the first of these. */
  readonly values: Part[] = []
  /** The names of the tools that are known to have no `execute`. */
  readonly clientTools = new Set<string>()
  readonly signal: AbortSignal
  readonly report: (error: unknown) => void
  readonly #host: RecorderHost
  readonly #writer: FlushingWriter<Part>
  readonly #stopped = new AbortController()
  /** The calls that have been written, and have not run yet. */
  readonly #written: Set<string>
  /** What wakes each tool that waits for its call to be written. */
  readonly #waiting = new Map<string, () => void>()
  #hasOutput = false

  /** `base` is the reply before the stream. */
  constructor(host: RecorderHost, writer: FlushingWriter<Part>, base: ChatMessage) {
    this.#host = host
    this.#writer = writer
    this.#written = new Set(toolsOf(base).flatMap((call) => (hasResult(call) ? [] : call.toolCallId)))
    this.report = host.report
    this.signal = AbortSignal.any([writer.signal, this.#stopped.signal])
  }

  /** Calls the model, writes its chunks and closes the stream. It never rejects. */
  async record(call: () => Chunks | PromiseLike<Chunks>): Promise<ClosedBy> {
    const source: Promise<AsyncIterator<unknown>> = Promise.resolve()
      .then(call)
      .then(iteratorOf<unknown>, explainRefusal)
    let previous: Part | undefined
    const pull = async (controller: ReadableStreamDefaultController<Part>) => {
      // The writer asks for a chunk only after it has queued the one before.
      if (previous) await this.#noteWritten(previous)
      const { done, value } = await (await source).next()
      if (done) return controller.close()
      previous = this.#annotate(JSON.parse(JSON.stringify(value)))
      this.values.push(previous)
      controller.enqueue(previous)
    }
    const cancel = async () => void (await (await source).return?.())
    try {
      return await this.#writer.pipe(new ReadableStream<Part>({ pull, cancel }, { highWaterMark: 0 }))
    } catch (error) {
      this.report(error)
      return 'error'
    }
  }

  /** Only the server may say that a page gives a call's result, or a page could forge any. */
  #annotate(chunk: Part): Part {
    if (chunk.type !== 'tool-approval-request') return chunk
    const isItsCall = ({ type, toolCallId }: Part) => type === 'tool-input-available' && toolCallId === chunk.toolCallId
    const call = this.values.filter(isItsCall).at(-1)
    const runsInPage = call && !call.providerExecuted && this.clientTools.has(String(call.toolName))
    return runsInPage ? { ...chunk, runsInPage } : chunk
  }

  async #noteWritten(chunk: Part): Promise<void> {
    if (chunk.type === 'tool-input-available') {
      this.#written.add(String(chunk.toolCallId))
      this.#waiting.get(String(chunk.toolCallId))?.()
    }
    if (this.#hasOutput || !isOutputChunk(chunk)) return
    this.#hasOutput = true
    await this.#host.firstOutput().catch(this.report)
  }

  /** Waits until the stream has a call, which then survives this process, or has ended. */
  async awaitCall(toolCallId: string): Promise<void> {
    if (!this.#written.has(toolCallId))
      await within(CALL_WAIT_MS, new Promise<void>((resolve) => this.#waiting.set(toolCallId, resolve)))
    // Some providers use the same id again in each step.
    this.#written.delete(toolCallId)
    this.#waiting.delete(toolCallId)
    if (!(await this.#writer.flush())) this.#stopped.abort()
  }

  /** Writes some last chunks, and stops the reply. */
  async stopWith(chunks: readonly Part[]): Promise<void> {
    this.values.push(...chunks)
    await Promise.all(chunks.map((chunk) => this.#writer.write(chunk)))
    await this.#writer.flush()
    await this.#host.stop().catch(this.report)
    this.#stopped.abort()
  }
}

/** The message of a refusal is meant for users, unlike that of any other error. */
async function* explainRefusal(error: unknown): AsyncGenerator<Part> {
  if (!isRefusal(error)) throw error
  yield { type: 'error', errorText: error.message || error.reason }
}
