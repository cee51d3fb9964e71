import { abridge } from './abridge.js'
import { changed, isTool, partsOf, withParts } from './parts.js'
import { cutShort, type Ending } from './rows.js'
import { withoutNul } from './text.js'
import type { ChatMessage, Part } from './types.js'

/** Keeps only the fact that a tool was called, so that a retry does not simply call it again. */
function traceOf(part: Part): Part[] {
  if (part.type === 'step-start') return [{ type: 'step-start', cut: true }]
  if (!isTool(part)) return []
  const { type, toolName, toolCallId, providerExecuted } = part
  const errorText = `The input and the result of this call could not be saved. Its state was ${part.state}.`
  return [changed({ type, toolCallId, input: {}, state: 'output-error', errorText }, { toolName, providerExecuted })]
}

/** Returns ever smaller forms of a reply that the storage has rejected. `base` is its row's. */
export function fallbacksOf(rejected: Ending, base: ChatMessage): Ending[] {
  const whole = withoutNul(rejected)
  const { message } = cutShort(whole.message, 'failed')
  const smaller = [abridge(message), withParts(base, partsOf(message).flatMap(traceOf)), withParts(base, partsOf(base))]
  const errorText = 'The reply could not be saved.'
  return [whole, ...smaller.map((form) => cutShort(changed(form, { errorText }), 'failed'))]
}
