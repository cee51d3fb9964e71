<script lang="ts">
  import { useLiveQuery, useMessages, useMutation, usePresence } from 'tidewire/svelte'
  import { addCard, cards, chat } from '#lib/tidewire.ts'

  const { data } = $props()
  const room = chat({ room: 'general' })
  const feed = useMessages(room, () => ({ last: 50, initial: data.messages }))
  const presence = usePresence(room, { name: 'Guest' })
  const list = useLiveQuery(cards(), () => ({ initial: data.cards }))
  const add = useMutation(addCard)
  let text = $state('')

  function say(event: SubmitEvent) {
    event.preventDefault()
    feed.send({ text })
    text = ''
  }
</script>

<main>
  <p>Here: {presence.members.map(({ data }) => data?.name).join(', ')}</p>
  <ul>
    {#each feed.messages as { id, data, state } (id)}
      <li class={state}>
        {data.text}
        {#if state === 'failed'}<button onclick={() => feed.retry(id)}>Send again</button>{/if}
      </li>
    {/each}
  </ul>
  <form onsubmit={say}><input bind:value={text} aria-label="Message" /></form>
  <ol>
    {#each list.rows as { id, title } (id)}<li>{title}</li>{/each}
  </ol>
  <button type="button" disabled={add.pending} onclick={() => add({ title: 'New card' })}>Add a card</button>
</main>
