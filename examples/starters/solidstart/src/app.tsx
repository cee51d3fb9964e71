import { createAsync, query, Router } from '@solidjs/router'
import { For, Show, Suspense } from 'solid-js'
import type { InitialMessages, InitialRows } from 'tidewire'
import { read } from 'tidewire/server'
import { useLiveQuery, useMessages, useMutation, usePresence } from 'tidewire/solid'
import { addCard, cards, chat } from './tidewire'

const room = chat({ room: 'general' })

const load = query(async () => {
  'use server'
  const server = { url: process.env.TIDEWIRE_URL ?? 'http://localhost:8080', key: process.env.TIDEWIRE_KEY ?? '' }
  return { messages: await read(room, { ...server, last: 50 }), cards: await read(cards(), server) }
}, 'page')

export default function App() {
  return <Router root={(props) => <Suspense>{props.children}</Suspense>}>{{ path: '/', component: Page }}</Router>
}

function Page() {
  const initial = createAsync(() => load(), { deferStream: true })
  return <Show when={initial()}>{(initial) => <Chat {...initial()} />}</Show>
}

function Chat(initial: { messages: InitialMessages; cards: InitialRows }) {
  const feed = useMessages(room, { last: 50, initial: initial.messages })
  const presence = usePresence(room, { name: 'Guest' })
  const list = useLiveQuery(cards(), { initial: initial.cards })
  const add = useMutation(addCard)

  function say(event: SubmitEvent & { currentTarget: HTMLFormElement }) {
    event.preventDefault()
    feed.send({ text: String(new FormData(event.currentTarget).get('text')) })
    event.currentTarget.reset()
  }
  return (
    <main>
      <p>Here: {presence.members.map(({ data }) => data?.name).join(', ')}</p>
      <ul>
        <For each={feed.messages}>
          {({ id, data, state }) => (
            <li class={state}>
              {data.text} {state === 'failed' && <button onClick={() => feed.retry(id)}>Send again</button>}
            </li>
          )}
        </For>
      </ul>
      <form onSubmit={say}>
        <input name="text" aria-label="Message" />
      </form>
      <ol>
        <For each={list.rows}>{({ title }) => <li>{title}</li>}</For>
      </ol>
      <button type="button" disabled={add.pending} onClick={() => add({ title: 'New card' })}>
        Add a card
      </button>
    </main>
  )
}
