import type { ChatMessage, Part, ToolPart } from './types.js'

export const isTool = (part: Part): part is ToolPart => part.type === 'dynamic-tool' || part.type.startsWith('tool-')

export const isFile = ({ type }: Part): boolean => type === 'file' || type === 'reasoning-file'

export const isReasoning = ({ type }: Part): boolean => type === 'reasoning' || type === 'reasoning-file'

/** Whether a part is something that the model has said or done. */
export const isOutput = (part: Part): boolean =>
  part.type === 'text' ? String(part.text).trim() !== '' : part.type === 'file' || isTool(part)

/** Returns the state of a call after a decision. An approved client tool waits for its page. */
export const stateAfterDecision = (call: Part | undefined, approved: unknown): string =>
  approved && call?.runsInPage ? 'input-available' : 'approval-responded'

export const partsOf = (message: ChatMessage) => message.parts as readonly Part[]

export const toolsOf = (message: ChatMessage): ToolPart[] => partsOf(message).filter(isTool)

export const toolNameOf = (part: ToolPart): string =>
  part.type === 'dynamic-tool' ? String(part.toolName) : part.type.slice('tool-'.length)

/** In a reply that waits, this is the call of a client tool. */
export const awaitsOutput = (part: ToolPart): boolean => part.state === 'input-available' && !part.providerExecuted

export const awaitsUser = (part: ToolPart): boolean => part.state === 'approval-requested' || awaitsOutput(part)

export const hasResult = (part: ToolPart): boolean => part.state.startsWith('output-') && !part.preliminary

/** Returns an object with other members. Those that are undefined are left out, as in JSON. */
export function changed<T extends object>(object: T, changes: object): T {
  return Object.fromEntries(Object.entries({ ...object, ...changes }).filter(([, value]) => value !== undefined)) as T
}

/** Returns a reply with other parts, and without the members that only its row has. */
export function withParts(message: ChatMessage, parts: readonly Part[]): ChatMessage {
  return changed(message, { parts, errorText: undefined, finishReason: undefined, replaces: undefined })
}

/** Returns a message in which one part has other members. */
export function withPart(message: ChatMessage, part: Part, changes: object): ChatMessage {
  return { ...message, parts: message.parts.map((other) => (other === part ? changed(part, changes) : other)) }
}
