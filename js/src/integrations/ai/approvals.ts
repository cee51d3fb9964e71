import type { Part } from './types.js'

/** Bounds the approvals that a transport remembers of one chat. */
const MAX_APPROVALS = 64

/** A tool call, and the request for its approval. */
interface Requested {
  readonly _call: Part
  readonly _request: Part
}

/**
 * The tool calls of one chat that an earlier stream has left waiting for an approval.
 *
 * After an approval, the next stream begins with the result of such a call. A page that only
 * follows it starts from an empty message, so the SDK would fail for lack of the call.
 */
export class Approvals {
  #requested: Requested[] = []

  /**
   * Returns a function for the chunks of one stream, in order. It returns each chunk, behind those
   * that introduce its call if the stream has not done so.
   */
  _reader(): (chunk: Part) => Part[] {
    const calls = new Map<unknown, Part>()
    return (chunk) => {
      const { type, toolCallId, approvalId } = chunk ?? {}
      if (String(type).startsWith('tool-input-')) calls.set(toolCallId, chunk)
      const call = calls.get(toolCallId)
      if (call && type === 'tool-approval-request')
        this.#requested = [{ _call: call, _request: chunk }, ...this.#requested].slice(0, MAX_APPROVALS)
      const earlier = this.#requested.find(({ _request: request }) =>
        type === 'tool-approval-response' ? request.approvalId === approvalId : request.toolCallId === toolCallId,
      )
      if (!earlier || calls.has(earlier._call.toolCallId)) return [chunk]
      calls.set(earlier._call.toolCallId, earlier._call)
      return [...introduce(earlier, chunk), chunk]
    }
  }
}

/** The input goes as a delta, because a finished input would run `onToolCall` again. */
function introduce({ _call: { input, ...call }, _request: request }: Requested, next: Part): Part[] {
  const approved = next.type !== 'tool-output-denied'
  return [
    { ...call, type: 'tool-input-start' },
    { type: 'tool-input-delta', toolCallId: call.toolCallId, inputTextDelta: JSON.stringify(input) ?? '' },
    request,
    { type: 'tool-approval-response', approvalId: request.approvalId, approved },
  ]
}
