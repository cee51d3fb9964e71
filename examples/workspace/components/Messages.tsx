import { useEffect } from 'react'
import { useMutation } from 'tidewire/react'
import { markRead } from '@/tidewire.gen'
import { Attachment } from './Attachment'
import { Avatar } from './Avatar'
import type { User } from './client'
import { type Chat, Reply } from './Reply'
import { Time } from './Time'

/** A message to the team has a body, and a question to the assistant has none. */
function Message({ message: { author, parts, status, row }, me }: { message: Chat['messages'][number]; me: User }) {
  const name = author === me.id ? me.name : (row?.user?.name ?? 'Former member')
  return (
    <article data-pending={status === 'sending'}>
      <Avatar name={name} />
      <header>
        <strong>{name}</strong>
        {!row?.body && <small>to the assistant</small>}
        {row && status !== 'sending' ? <Time at={row.createdAt} /> : <small>Sending…</small>}
      </header>
      <p>{parts.map((part) => part.type === 'text' && part.text)}</p>
      {parts.map((part) => part.type === 'file' && <Attachment key={part.url} file={part} me={me} />)}
    </article>
  )
}

/** Moves the user's marker to a time, as soon as the tab is visible. */
function useMarker(conversation: string, seen: Date | undefined) {
  const mark = useMutation(markRead)
  useEffect(() => {
    const update = () => void (seen && !document.hidden && mark({ conversation, seen }))
    update()
    document.addEventListener('visibilitychange', update)
    return () => document.removeEventListener('visibilitychange', update)
  }, [conversation, seen, mark])
}

/** The newest message is first in the DOM, and the style reverses that to keep it in view. */
export function Messages({ conversation, chat, me }: { conversation: string; chat: Chat; me: User }) {
  const times = chat.messages.flatMap(({ row, status }) => (row && status !== 'sending' ? row.createdAt : []))
  useMarker(conversation, me.isGuest || chat.hasNewer ? undefined : times.sort((a, b) => +a - +b).at(-1))
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: Keys must scroll the list.
    <div className="messages" role="log" tabIndex={0}>
      {chat.hasNewer && (
        <button type="button" onClick={chat.jumpToNewest}>
          Latest messages
        </button>
      )}
      {chat.messages
        .toReversed()
        .map((message) =>
          message.role === 'assistant' ? (
            <Reply key={message.id} chat={chat} turn={message} me={me} />
          ) : (
            <Message key={message.id} message={message} me={me} />
          ),
        )}
      {chat.hasOlder && (
        <button type="button" onClick={chat.loadOlder}>
          Earlier messages
        </button>
      )}
      {chat.messages.length === 0 && (
        <p className="muted">{me.isGuest ? 'No messages yet.' : 'Write to your team, or ask the assistant.'}</p>
      )}
    </div>
  )
}
