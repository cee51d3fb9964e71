import { parsePartial } from './partial-json.js'
import { changed, isTool, stateAfterDecision } from './parts.js'
import type { ChatMessage, Part, ToolPart } from './types.js'

/** What each new state of a tool call replaces. */
const NO_RESULT = {
  output: undefined,
  errorText: undefined,
  rawInput: undefined,
  inputEncoding: undefined,
  preliminary: undefined,
}

/**
 * Builds a reply from the chunks of the AI SDK's UI message stream, as the SDK does. A part is the
 * same object until it changes. Chunks of unknown types or about unknown parts are skipped.
 */
export class Draft {
  /** The stream's `finish` chunk. */
  _finish: Part | undefined
  /** The stream's first `error` chunk. */
  _error: Part | undefined
  /** Whether the stream had an `abort` chunk. */
  _aborted = false

  readonly #base: ChatMessage
  readonly #parts: Part[]
  #metadata: unknown
  /** The indexes of the text and reasoning parts that have not ended, by type and id. */
  readonly #open = new Map<string, number>()
  /** The indexes of the tool calls whose raw input has grown since it was parsed. */
  readonly #unparsed = new Set<number>()

  /** `base` is the reply before the stream. */
  constructor(base: ChatMessage) {
    this.#base = base
    this.#parts = [...base.parts]
    this.#metadata = base.metadata
  }

  _message(): ChatMessage {
    for (const index of this.#unparsed) {
      const part = this.#parts[index]
      if (part?.state !== 'input-streaming') continue
      const raw = String(part.rawInput)
      this.#change(index, { input: part.inputEncoding === 'text' ? raw : parsePartial(raw) })
    }
    this.#unparsed.clear()
    return changed(this.#base, { metadata: this.#metadata, parts: [...this.#parts] })
  }

  _apply(chunk: Part): void {
    const { type } = chunk
    if (/^(text|reasoning)-(start|delta|end)$/.test(type)) this.#applyText(chunk)
    else if (type.startsWith('tool-input-')) this.#applyInput(chunk)
    else if (type.startsWith('tool-')) this.#applyResult(chunk)
    else if (type.startsWith('data-')) this.#applyData(chunk)
    else if (/^(file|reasoning-file|source-url|source-document|custom|steering-message)$/.test(type))
      this.#parts.push(changed(chunk, {}))
    else if (type === 'start-step') this.#parts.push({ type: 'step-start' })
    else if (type === 'reset-step') this.#resetStep()
    else if (type === 'error') this._error ??= chunk
    else if (type === 'abort') this._aborted = true
    else if (type === 'finish') this._finish = chunk
    if (chunk.messageMetadata != null) this.#metadata = merge(this.#metadata, chunk.messageMetadata)
  }

  /** An index past the end adds a part, and -1 does nothing. */
  #change(index: number, changes: object): void {
    if (index >= 0) this.#parts[index] = changed(this.#parts[index] ?? ({} as Part), changes)
  }

  #lastIndex(is: (part: Part) => boolean): number {
    let index = this.#parts.length - 1
    while (index >= 0 && !is(this.#parts[index] as Part)) index--
    return index
  }

  #stepStart(): number {
    return this.#lastIndex((part) => part.type === 'step-start') + 1
  }

  #resetStep(): void {
    this.#parts.length = this.#stepStart()
    this.#open.clear()
    this.#unparsed.clear()
  }

  #applyText({ type: chunkType, id, delta, citations, providerMetadata }: Part): void {
    const [type, event] = chunkType.split('-')
    const key = `${type} ${id}`
    if (event === 'start') {
      this.#open.set(key, this.#parts.length)
      const identity = type === 'reasoning' && { id }
      this.#change(this.#parts.length, { type, ...identity, text: '', state: 'streaming', providerMetadata })
      return
    }
    const index = this.#open.get(key) ?? -1
    const news = event === 'delta' ? { text: `${this.#parts[index]?.text}${delta}` } : { state: 'done' }
    this.#change(index, { ...news, ...given({ citations, providerMetadata }) })
    if (event === 'end') this.#open.delete(key)
  }

  #applyInput(chunk: Part): void {
    const { type, toolCallId, toolName, input, errorText, inputEncoding, providerMetadata } = chunk
    // Some providers use the same id again in each step.
    const found = this.#lastIndex((part) => isTool(part) && part.toolCallId === toolCallId)
    const known = found >= this.#stepStart() ? (this.#parts[found] as ToolPart) : undefined
    if (type === 'tool-input-delta') {
      if (known?.state !== 'input-streaming') return
      this.#change(found, { rawInput: `${known.rawInput ?? ''}${chunk.inputTextDelta}` })
      this.#unparsed.add(found)
      return
    }
    const dynamic = known ? known.type === 'dynamic-tool' : chunk.dynamic
    const call = {
      ...(dynamic ? { type: 'dynamic-tool', toolName } : { type: `tool-${toolName}` }),
      toolCallId,
      input,
      ...NO_RESULT,
      ...given({ providerExecuted: chunk.providerExecuted, toolMetadata: chunk.toolMetadata }),
    }
    const described = given({ title: chunk.title, callProviderMetadata: providerMetadata })
    const index = known ? found : this.#parts.length
    if (type === 'tool-input-start')
      this.#change(index, { ...call, ...described, state: 'input-streaming', inputEncoding })
    else if (type === 'tool-input-available') this.#change(index, { ...call, ...described, state: 'input-available' })
    else if (type === 'tool-input-error')
      this.#change(index, {
        ...call,
        ...given({ resultProviderMetadata: providerMetadata }),
        state: 'output-error',
        errorText,
      })
  }

  #applyResult(chunk: Part): void {
    const { type, toolCallId, approvalId, reason, providerExecuted, providerMetadata, toolMetadata } = chunk
    const isSubject = (part: ToolPart) =>
      type === 'tool-approval-response' ? part.approval?.id === approvalId : part.toolCallId === toolCallId
    const index = this.#lastIndex((part) => isTool(part) && isSubject(part))
    const result = {
      ...NO_RESULT,
      ...given({ providerExecuted, toolMetadata, resultProviderMetadata: providerMetadata }),
    }
    if (type === 'tool-approval-request') {
      const { approvalDescriptor: descriptor, inputSchemaInput, isAutomatic, signature } = chunk
      const details = given({ descriptor, requestReason: reason, isAutomatic: isAutomatic || undefined, signature })
      const approval = changed({ id: approvalId }, { ...details, inputSchemaInput })
      this.#change(index, { state: 'approval-requested', approval, runsInPage: chunk.runsInPage })
    } else if (type === 'tool-approval-response') {
      const request = (this.#parts[index] as ToolPart | undefined)?.approval
      const approval = { ...request, approved: chunk.approved, ...given({ reason }) }
      const details = given({ providerExecuted, callProviderMetadata: providerMetadata })
      this.#change(index, { ...details, state: stateAfterDecision(this.#parts[index], chunk.approved), approval })
    } else if (type === 'tool-output-available')
      this.#change(index, {
        ...result,
        state: 'output-available',
        output: chunk.output,
        preliminary: chunk.preliminary,
      })
    else if (type === 'tool-output-error')
      this.#change(index, { ...result, state: 'output-error', errorText: chunk.errorText })
    else if (type === 'tool-output-denied') this.#change(index, { state: 'output-denied' })
  }

  #applyData(chunk: Part): void {
    if (chunk.transient) return
    const index = chunk.id == null ? -1 : this.#lastIndex(({ type, id }) => type === chunk.type && id === chunk.id)
    if (index < 0) this.#parts.push(chunk)
    else this.#change(index, { data: chunk.data })
  }
}

/** Leaves out the members that are null or undefined, which then keep their earlier values. */
const given = (members: object) => Object.fromEntries(Object.entries(members).filter(([, value]) => value != null))

const isRecord = (value: unknown): value is Record<string, unknown> =>
  !!value && typeof value === 'object' && !Array.isArray(value)

/** Merges objects at every depth. Any other value replaces the earlier one. */
function merge(earlier: unknown, later: unknown): unknown {
  if (!isRecord(earlier) || !isRecord(later)) return later
  const merged = Object.entries(later).map(([name, value]) => [name, merge(earlier[name], value)])
  return { ...earlier, ...Object.fromEntries(merged) }
}
