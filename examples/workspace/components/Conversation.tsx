'use client'

import { useState } from 'react'
import type { InitialRows } from 'tidewire'
import { useLiveChat } from 'tidewire/ai/react'
import { usePresence } from 'tidewire/react'
import { conversationChannel, type MessagesRow, messages } from '@/tidewire.gen'
import { Avatar } from './Avatar'
import { Composer } from './Composer'
import type { User } from './client'
import { Gone } from './Gone'
import { Messages } from './Messages'
import { useConversation } from './membership'
import { Note } from './Note'
import type { ChatMessage } from './Reply'
import { Share } from './Share'

const room = conversationChannel.types<{ presence: { name: string }; state: { typing: boolean } }>()

interface Props {
  readonly id: string
  readonly me: User
  readonly initial: Readonly<Record<'conversation' | 'messages', InitialRows>>
}

export function Conversation({ id, me, initial }: Props) {
  const row = useConversation(id, me, initial.conversation)
  const query = messages({ conversation: id })
  const chat = useLiveChat<ChatMessage, MessagesRow>({ id, query, initial: initial.messages })
  const { members, setState } = usePresence(room({ id }), null)
  // A phone has room for one of the two.
  const [showsNote, setShowsNote] = useState(false)
  if (!row) return <Gone />

  const typing = members
    .filter((member) => member.id !== me.id && Object.values(member.states).some((state) => state.typing))
    .map((member) => member.data?.name)
  return (
    <main className="conversation" data-note={showsNote}>
      <header>
        <h1>{row.title}</h1>
        <div className="here">
          {members.map((member) => (
            <Avatar key={member.id} name={member.data?.name ?? ''} />
          ))}
        </div>
        {!me.isGuest && <Share conversation={id} workspace={row.organizationId} />}
      </header>
      <div className="tabs">
        <button type="button" aria-pressed={!showsNote} onClick={() => setShowsNote(false)}>
          Chat
        </button>
        <button type="button" aria-pressed={showsNote} onClick={() => setShowsNote(true)}>
          Note
        </button>
      </div>
      <section className="chat" aria-label="Chat">
        <Messages conversation={id} chat={chat} me={me} />
        <output className="typing">
          {typing.length > 0 && `${typing.join(', ')} ${typing.length === 1 ? 'is' : 'are'} typing…`}
        </output>
        {!me.isGuest && (
          <Composer user={me.id} conversation={id} chat={chat} onTyping={(typing) => setState({ typing })} />
        )}
      </section>
      <Note conversation={id} workspace={row.organizationId} me={me} />
    </main>
  )
}
