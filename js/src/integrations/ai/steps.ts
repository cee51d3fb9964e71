/**
 * The steps of a reply. A step is one response of the model, with the results of its tool calls.
 *
 * Providers take reasoning and their own ids back only as part of the whole response. So a whole
 * step goes to the model unchanged. Any other gives its text and its tool calls as if another model
 * had written them. This is decided from the stored parts, so it holds for rows of any age.
 */
import { changed, hasResult, isOutput, isReasoning, isTool, partsOf, toolNameOf } from './parts.js'
import { endedEarly } from './rows.js'
import type { ChatMessage, ChatRow, Part, ToolPart } from './types.js'

type Step = readonly Part[]

const NO_PROVIDER_DATA = {
  providerMetadata: undefined,
  callProviderMetadata: undefined,
  resultProviderMetadata: undefined,
}

function stepsOf(message: ChatMessage): Step[] {
  const steps: Part[][] = []
  for (const part of partsOf(message)) {
    if (part.type === 'step-start' || !steps.length) steps.push([])
    steps.at(-1)?.push(part)
  }
  return steps
}

/** A retry marks the step that it continues from, which would otherwise look whole afterwards. */
const isMarkedCut = (step: Step): boolean => step[0]?.cut === true

const markCut = (step: Step): Step => [
  { type: 'step-start', cut: true },
  ...step.filter(({ type }) => type !== 'step-start'),
]

/** Tools run, and users decide, only after the model's response has ended. */
function followsResponse({ providerExecuted, state, approval }: ToolPart): boolean {
  const decidedByUser = approval?.approved !== undefined && !approval.isAutomatic
  return decidedByUser || (state === 'output-available' && !providerExecuted)
}

function isWhole(step: Step, isLast: boolean, reply: ChatRow): boolean {
  if (isMarkedCut(step) || step.some(({ state }) => state === 'streaming')) return false
  const calls = step.filter(isTool)
  // A provider may deliver the result of its own tool in a later reply.
  const mayStayOpen = (call: ToolPart) => call.providerExecuted && reply.status === 'complete'
  if (!calls.every((call) => hasResult(call) || mayStayOpen(call))) return false
  const end = step.filter((part) => isReasoning(part) || isOutput(part)).at(-1)
  if (end && isReasoning(end)) return false
  return !isLast || !endedEarly(reply) || calls.some(followsResponse)
}

/** Returns what any provider accepts of a part whose step is not whole. */
function salvage(part: Part): Part[] {
  if (isReasoning(part) || part.type === 'custom') return []
  if (part.type === 'text' && !isOutput(part)) return []
  if (!isTool(part)) return [changed(part, NO_PROVIDER_DATA)]
  if (!hasResult(part)) return []
  if (!part.providerExecuted) return [changed(part, NO_PROVIDER_DATA)]
  // A provider would look its own call up in the broken response.
  const toolName = toolNameOf(part).replace(/[^\w-]/g, '_')
  return [changed(part, { ...NO_PROVIDER_DATA, type: 'dynamic-tool', toolName, providerExecuted: undefined })]
}

/** Returns the parts of an earlier reply for the model. */
export function settledParts(reply: ChatRow): Part[] {
  const steps = stepsOf(reply.message)
  return steps.flatMap((step) => (isWhole(step, step === steps.at(-1), reply) ? step : step.flatMap(salvage)))
}

/** Returns the parts of the reply that the model is to continue, with its approved calls. */
export function continuedParts(message: ChatMessage): Part[] {
  return stepsOf(message).flatMap((step) => (isMarkedCut(step) ? step.flatMap(salvage) : step))
}

/**
 * Returns the parts that a retry keeps: all up to the last step with a tool call. Later text is
 * written again, because not every model can continue its own text.
 */
export function retriedParts(reply: ChatRow): Part[] {
  const steps = stepsOf(reply.message)
  const count = steps.map((step) => step.some(isTool)).lastIndexOf(true) + 1
  return steps.slice(0, count).flatMap((step) => (isWhole(step, step === steps.at(-1), reply) ? step : markCut(step)))
}
