import { useConnection, useOutbox } from 'tidewire/react'
import { Board } from './board.js'
import { Chat } from './chat.js'
import { Note } from './note.js'
import { Reply } from './reply.js'
import { nameOf, type User } from './user.js'

/** The application as one user sees it. No part of it checks who is a member: the server does. */
export function Pane({ user }: { user: User }) {
  const { client } = user
  const isOnline = useConnection({ client }).status === 'connected'
  const { pending } = useOutbox({ client })
  return (
    <article className="panel pane" aria-label={nameOf(user.id)}>
      <h2>
        {nameOf(user.id)}’s screen
        <span role="status" className={isOnline ? 'online' : 'offline'}>
          {isOnline ? 'Online' : 'Offline'}
          {pending.length > 0 && `, ${pending.length} waiting`}
        </span>
      </h2>
      <Board user={user} />
      <Reply user={user} />
      <Note user={user} />
      <Chat user={user} />
    </article>
  )
}
