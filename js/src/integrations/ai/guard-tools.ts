import { isRefusal } from '../../server/refusal.js'
import type { Recorder } from './recorder.js'

interface ToolCall {
  readonly toolName: string
  readonly toolCallId: string
  readonly input: unknown
}

type Allow = (call: ToolCall) => unknown
type Execute = (input: unknown, options: { readonly toolCallId: string }) => unknown

/** What a model call gets to keep its tools under control. */
export interface ReplyTools {
  /**
   * Returns the tools to give to the model. Each of them runs only when its call has been stored,
   * and `allow` has resolved with a truthy value. Otherwise the reply stops, with the message of a
   * `Refusal` if `allow` has thrown one.
   */
  readonly guardTools: <Tools extends object | undefined>(tools: Tools, allow: Allow) => Tools
}

const NOT_ALLOWED = 'The user may not run this tool.'

export function guardTools<Tools extends object | undefined>(recorder: Recorder, tools: Tools, allow: Allow): Tools {
  if (!tools) return tools
  const guarded = Object.entries(tools).map(([toolName, tool]: [string, { execute?: Execute }]) => {
    if (!tool.execute) {
      recorder.clientTools.add(toolName)
      return [toolName, tool]
    }
    const check: Execute = (input, { toolCallId }) => admit(recorder, { toolName, toolCallId, input }, allow)
    return [toolName, { ...tool, execute: precede(tool.execute.bind(tool), check) }]
  })
  return Object.fromEntries(guarded)
}

/** Throws unless the call may run. */
async function admit(recorder: Recorder, call: ToolCall, allow: Allow): Promise<void> {
  await recorder.awaitCall(call.toolCallId)
  recorder.signal.throwIfAborted()
  const errorText = await objectionTo(call, allow, recorder.report)
  if (errorText !== undefined) {
    await recorder.stopWith([
      { type: 'tool-output-error', toolCallId: call.toolCallId, errorText: `The tool was not run. ${errorText}` },
      { type: 'error', errorText },
    ])
  }
  recorder.signal.throwIfAborted()
}

async function objectionTo(call: ToolCall, allow: Allow, report: Recorder['report']): Promise<string | undefined> {
  try {
    return (await allow(call)) ? undefined : NOT_ALLOWED
  } catch (error) {
    if (isRefusal(error)) return error.message || NOT_ALLOWED
    report(error)
    return 'The permission for a tool could not be checked.'
  }
}

/** The SDK streams a tool's results only if `execute` returns an iterable without waiting. */
function precede(execute: Execute, check: Execute): Execute {
  if (Object.prototype.toString.call(execute) === '[object AsyncGeneratorFunction]') {
    return async function* (input, options) {
      await check(input, options)
      yield* execute(input, options) as AsyncIterable<unknown>
    }
  }
  return async (input, options) => {
    await check(input, options)
    const result = execute(input, options)
    if (!(Symbol.asyncIterator in Object(result))) return result
    let last: unknown
    for await (const output of result as AsyncIterable<unknown>) last = output
    return last
  }
}
