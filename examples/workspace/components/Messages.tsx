import { useEffect } from 'react'
import type { InitialRows } from 'tidewire'
import { local } from 'tidewire/local'
import { useMutation, usePagedQuery } from 'tidewire/react'
import { type MessagesRow, markRead, messages } from '@/tidewire.gen'
import { Avatar } from './Avatar'
import type { User } from './client'
import { type Chat, Reply } from './Reply'
import { Time } from './Time'

interface Props {
  readonly conversation: string
  readonly chat: Chat
  readonly me: User
  readonly initial: InitialRows
}

/** A message to the team, a question or a reply. It has no time until the server has stored it. */
interface Entry {
  readonly id: string
  readonly at: string | undefined
  readonly author: string
  readonly name: string | undefined
  readonly text: string
  readonly turn?: Chat['messages'][number]
}

function fromMessage(row: MessagesRow): Entry {
  const at = local.isPending(row) ? undefined : row.created_at
  return { id: row.id, at, author: row.author_id, name: row.user?.name, text: row.body }
}

function fromTurn(turn: Chat['messages'][number]): Entry {
  const text = turn.parts.map((part) => (part.type === 'text' ? part.text : '')).join('')
  return { id: turn.id, at: turn.row?.created_at, author: turn.author, name: turn.row?.user?.name, text, turn }
}

const timeOf = (entry?: Entry) => (entry?.at ? Date.parse(entry.at) : Number.MAX_SAFE_INTEGER)

function Message({ entry, me }: { entry: Entry; me: User }) {
  const name = entry.author === me.id ? me.name : (entry.name ?? 'Former member')
  return (
    <article data-pending={!entry.at}>
      <Avatar name={name} />
      <header>
        <strong>{name}</strong>
        {entry.turn && <small>to the assistant</small>}
        {entry.at ? <Time at={entry.at} /> : <small>Sending…</small>}
      </header>
      <p>{entry.text}</p>
    </article>
  )
}

/** Moves the user's marker to a time, as soon as the tab is visible. */
function useMarker(conversation: string, seen: string | undefined) {
  const mark = useMutation(markRead)
  useEffect(() => {
    const update = () => void (seen && !document.hidden && mark({ conversation, seen }))
    update()
    document.addEventListener('visibilitychange', update)
    return () => document.removeEventListener('visibilitychange', update)
  }, [conversation, seen, mark])
}

/** The newest message is first in the DOM, and the style reverses that to keep it in view. */
export function Messages({ conversation, chat, me, initial }: Props) {
  const { rows, hasMore, loadMore, hasPrevious, jumpToStart } = usePagedQuery(messages({ conversation }), { initial })
  const written = rows.map(fromMessage)
  // The assistant's turns show only among the messages that are loaded.
  const from = hasMore ? timeOf(written.at(-1)) : 0
  const to = hasPrevious ? timeOf(written[0]) : Number.POSITIVE_INFINITY
  const asked = chat.messages.map(fromTurn).filter((entry) => timeOf(entry) >= from && timeOf(entry) <= to)
  const entries = [...written, ...asked.reverse()].sort((a, b) => timeOf(b) - timeOf(a))
  useMarker(conversation, me.isGuest || hasPrevious ? undefined : entries.find(({ at }) => at)?.at)
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: Keys must scroll the list.
    <div className="messages" role="log" tabIndex={0}>
      {hasPrevious && (
        <button type="button" onClick={jumpToStart}>
          Latest messages
        </button>
      )}
      {entries.map((entry) =>
        entry.turn?.role === 'assistant' ? (
          <Reply key={entry.id} chat={chat} turn={entry.turn} me={me} />
        ) : (
          <Message key={entry.id} entry={entry} me={me} />
        ),
      )}
      {hasMore && (
        <button type="button" onClick={loadMore}>
          Earlier messages
        </button>
      )}
      {entries.length === 0 && (
        <p className="muted">{me.isGuest ? 'No messages yet.' : 'Write to your team, or ask the assistant.'}</p>
      )}
    </div>
  )
}
