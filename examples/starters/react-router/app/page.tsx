import { useLoaderData } from 'react-router'
import { useLiveQuery, useMessages, useMutation, usePresence } from 'tidewire/react'
import { read } from 'tidewire/server'
import { addCard, cards, chat } from './tidewire'

const room = chat({ room: 'general' })

export async function loader() {
  const server = { url: process.env.TIDEWIRE_URL ?? 'http://localhost:8080', key: process.env.TIDEWIRE_KEY ?? '' }
  return { messages: await read(room, { ...server, last: 50 }), cards: await read(cards(), server) }
}

export default function Page() {
  const initial = useLoaderData<typeof loader>()
  const { messages, send, retry } = useMessages(room, { last: 50, initial: initial.messages })
  const { members } = usePresence(room, { name: 'Guest' })
  const { rows } = useLiveQuery(cards(), { initial: initial.cards })
  const add = useMutation(addCard)
  return (
    <main>
      <p>Here: {members.map(({ data }) => data?.name).join(', ')}</p>
      <ul>
        {messages.map(({ id, data, state }) => (
          <li key={id} className={state}>
            {data.text} {state === 'failed' && <button onClick={() => retry(id)}>Send again</button>}
          </li>
        ))}
      </ul>
      <form action={(form) => void send({ text: String(form.get('text')) })}>
        <input name="text" aria-label="Message" />
      </form>
      <ol>
        {rows.map(({ id, title }) => (
          <li key={id}>{title}</li>
        ))}
      </ol>
      <button type="button" disabled={add.pending} onClick={() => add({ title: 'New card' })}>
        Add a card
      </button>
    </main>
  )
}
