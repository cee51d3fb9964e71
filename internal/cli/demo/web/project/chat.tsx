import { useMessages, usePresence } from 'tidewire/react'
import { chat } from './definitions.js'
import { LineForm, Section } from './parts.js'
import { nameOf, type User } from './user.js'

export function Chat({ user: { id, client, project } }: { user: User }) {
  const channel = chat({ id: project })
  const { messages, status, send } = useMessages(channel, { client, last: 50 })
  const { members, setState } = usePresence(channel, null, { client })
  const present = members.map((member) => {
    const isTyping = member.id !== id && Object.values(member.states).some((state) => state?.typing)
    return nameOf(member.id) + (isTyping ? ' (typing…)' : '')
  })
  const isLive = status === 'live'
  return (
    <Section title="Chat" feature="channel" status={isLive ? `Here: ${present.sort().join(', ')}` : ''}>
      {status === 'refused' ? (
        <p className="box denied">The server has closed the channel.</p>
      ) : (
        <div className="box messages" role="log">
          <div>
            {messages.map((message) => (
              <p key={message.id}>
                {message.from?.actor && <b>{nameOf(message.from.actor)}:</b>} {String(message.data?.text)}
              </p>
            ))}
          </div>
        </div>
      )}
      <LineForm
        label="Message"
        button="Send"
        disabled={!isLive}
        onSubmit={(text) => send({ text })}
        onTyping={(typing) => setState({ typing })}
      />
    </Section>
  )
}
