import type { ToolUIPart, UIDataTypes, UIMessage } from 'ai'
import type { ChatSessionHook } from 'tidewire/ai/react'
import type { MessagesRow } from '@/tidewire.gen'
import type { User } from './client'
import { Time } from './Time'

type Tools = { addToNote: { input: { text: string }; output: string } }
export type ChatMessage = UIMessage<{ draft?: string }, UIDataTypes, Tools>
export type Chat = ChatSessionHook<ChatMessage, MessagesRow>

interface Props {
  readonly chat: Chat
  readonly turn: Chat['messages'][number]
  readonly me: User
}

const ENDINGS: Record<string, string> = { stopped: 'Stopped', interrupted: 'Interrupted', failed: 'Failed' }
const OUTCOMES: Record<string, string> = {
  'output-available': 'Added to the note',
  'output-denied': 'Declined',
  'output-error': 'Not completed',
}

/** Every member sees the call, but only the one who has asked decides about it. */
function ToolCall({ chat, turn, me, call }: Props & { call: ToolUIPart<Tools> }) {
  const approval = call.state === 'approval-requested' ? call.approval : undefined
  const decide = (approved: boolean) => approval && chat.addToolApprovalResponse({ id: approval.id, approved })
  return (
    <div className="card tool">
      <small>{OUTCOMES[call.state] ?? 'Add to the note?'}</small>
      <strong>{call.input?.text}</strong>
      {approval && turn.author !== me.id && <small>Waiting for {turn.row?.user?.name ?? 'a former member'}</small>}
      {approval && turn.author === me.id && (
        <div>
          <button type="button" className="primary" onClick={() => decide(true)}>
            Approve
          </button>
          <button type="button" onClick={() => decide(false)}>
            Decline
          </button>
        </div>
      )}
    </div>
  )
}

export function Reply({ chat, turn, me }: Props) {
  const { id, parts, status, row, errorText, finishReason } = turn
  const ending = ENDINGS[status] ?? (finishReason && 'Cut short')
  return (
    <article className="assistant" aria-busy={status === 'streaming'} data-cut={!!ending}>
      <span className="avatar" aria-hidden>
        ✦
      </span>
      <header>
        <strong>Assistant</strong>
        {row && <Time at={row.createdAt} />}
      </header>
      {parts.map((part, index) => {
        // biome-ignore lint/suspicious/noArrayIndexKey: Parts have no id, and are only appended.
        if (part.type === 'text') return <p key={index}>{part.text}</p>
        if (part.type !== 'tool-addToNote') return null
        return <ToolCall key={part.toolCallId} chat={chat} turn={turn} me={me} call={part} />
      })}
      {ending && <small className="badge">{ending}</small>}
      {errorText && <small className="failure">{errorText}</small>}
      {ending && turn.author === me.id && (
        <div className="actions">
          <button type="button" onClick={() => chat.retry({ messageId: id })}>
            Retry
          </button>
          <button type="button" onClick={() => chat.remove({ messageId: id })}>
            Delete question
          </button>
        </div>
      )}
      {status === 'streaming' && !me.isGuest && (
        <button type="button" onClick={() => chat.stop({ messageId: id })}>
          Stop
        </button>
      )}
    </article>
  )
}
