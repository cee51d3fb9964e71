/** What the rows of a chat mean. The server and the pages decide by the same functions. */
import type { ClosedBy } from '../../stream/types.js'
import type { Draft } from './draft.js'
import { awaitsUser, changed, hasResult, isOutput, isTool, partsOf, toolsOf } from './parts.js'
import { clip } from './text.js'
import type {
  ChatMessage,
  ChatRow,
  ChatRowStatus,
  OwnColumns,
  Part,
  ReplyMessage,
  StoredChatRow,
  ToolPart,
} from './types.js'

// No question's id has a dot, so nobody can take the id of another's reply.
const REPLY = '.reply'

export const replyIdOf = (questionId: string): string => questionId + REPLY

export const questionIdOf = (id: string): string => (id.endsWith(REPLY) ? id.slice(0, -REPLY.length) : id)

/**
 * Whether a row is a message between users. The application writes it with a mutation of its own,
 * so it has no reply, and the library never changes it.
 */
export const isPlain = (row: ChatRow): boolean => row.version === 0

/** Only the text of a plain message is read, so its author cannot pose as the model. */
function readPlainRow(stored: StoredChatRow & OwnColumns): ChatRow {
  const id = String(stored.id)
  const text = String(stored.body ?? '')
  const message: ChatMessage = { id, role: 'user', parts: text.trim() ? [{ type: 'text', text } as Part] : [] }
  const owner = { chat: String(stored.chat), author: String(stored.author) }
  return { id, ...owner, position: 0, message, status: 'complete', stream: null, claim: null, version: 0 }
}

export function readRow(stored: StoredChatRow): ChatRow {
  if (stored.message == null) return readPlainRow(stored)
  const { id, chat, position, author, message, status, stream, claim, version } = stored
  return {
    id: String(id),
    chat: String(chat),
    position: Number(position),
    author: String(author),
    message: typeof message === 'string' ? JSON.parse(message) : (message as ChatMessage),
    status: status as ChatRowStatus,
    stream: (stream ?? null) as string | null,
    claim: (claim ?? null) as string | null,
    version: Number(version),
  }
}

/** The members of a row that change when its reply ends. */
export type Ending = Pick<ChatRow, 'message' | 'status'>

const EARLY_STATUSES: readonly ChatRowStatus[] = ['stopped', 'failed', 'interrupted']
const EARLY_FINISHES: readonly unknown[] = ['length', 'content-filter', 'error']

/** Whether a reply has ended before the model had said all. */
export const endedEarly = ({ status, message }: Ending): boolean =>
  EARLY_STATUSES.includes(status) || (message as ReplyMessage).finishReason !== undefined

/**
 * Returns what a reply is once its stream has been closed, and the ids of the rows that it makes
 * obsolete. A regenerated reply that has ended early without any output gives way to the old one.
 */
export function outcomeOf(draft: Draft, closedBy: ClosedBy): { ending: Ending; obsolete: readonly string[] } {
  const { replaces, ...message }: ReplyMessage = draft._message()
  const errorText = typeof draft._error?.errorText === 'string' ? clip(draft._error.errorText) : undefined
  const finishReason = EARLY_FINISHES.find((reason) => reason === draft._finish?.finishReason)
  const ending = finish(changed(message, { errorText, finishReason }), draft, closedBy)
  if (!endedEarly(ending) || partsOf(ending.message).some(isOutput)) return { ending, obsolete: replaces?.later ?? [] }
  const old = replaces?.reply
  return { ending: old ? { ...old, message: changed(old.message, { errorText }) } : ending, obsolete: [] }
}

export const endingOf = (draft: Draft, closedBy: ClosedBy): Ending => outcomeOf(draft, closedBy).ending

function finish(message: ChatMessage, draft: Draft, closedBy: ClosedBy): Ending {
  if (closedBy === 'client') return cutShort(message, 'stopped')
  if (closedBy === 'error' || draft._error) return cutShort(message, 'failed')
  if (closedBy === 'idle' || draft._aborted) return cutShort(message, 'interrupted')
  // After any other finish, a call without a result may be that of a server tool which was not run.
  const pauses = draft._finish && ['tool-calls', 'stop', undefined].includes(draft._finish.finishReason as string)
  if (pauses && toolsOf(message).some(awaitsUser)) return { message, status: 'waiting' }
  // A provider may deliver the result of its own tool in a later reply.
  const parts = partsOf(message).flatMap((part) => (isTool(part) && !part.providerExecuted ? settleCall(part) : part))
  return { message: { ...message, parts }, status: 'complete' }
}

/** Ends all that is unfinished in a reply, because providers reject a call without a result. */
export function cutShort(message: ChatMessage, status: ChatRowStatus): Ending {
  const parts = partsOf(message).flatMap((part): Part[] => {
    if (isTool(part)) return settleCall(part)
    if (part.state !== 'streaming') return [part]
    return part.text ? [{ ...part, state: 'done' }] : []
  })
  return { message: { ...message, parts }, status }
}

function settleCall(part: ToolPart): ToolPart[] {
  if (hasResult(part)) return [part]
  if (part.state === 'input-streaming' || part.providerExecuted) return []
  if (part.approval?.approved === false) return [{ ...part, state: 'output-denied' }]
  const errorText = 'The reply ended before this call had a result. The tool may or may not have run.'
  const approval = part.approval?.approved ? part.approval : undefined
  const outcomeUnknown = part.state === 'approval-requested' ? undefined : true
  const result = { state: 'output-error', errorText, outcomeUnknown, output: undefined, preliminary: undefined }
  return [changed(part, { ...result, approval, startedBy: undefined })]
}
