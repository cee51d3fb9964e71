<script setup lang="ts">
import { useLiveQuery, useMessages, useMutation, usePresence } from 'tidewire/vue'
import { addCard, cards, chat } from '#shared/tidewire'

const { data: initial } = await useFetch('/api/page')
const room = chat({ room: 'general' })
const { messages, send, retry } = useMessages(room, { last: 50, initial: initial.value?.messages })
const { members } = usePresence(room, { name: 'Guest' })
const { rows } = useLiveQuery(cards(), { initial: initial.value?.cards })
const add = useMutation(addCard)
const text = ref('')

function say() {
  send({ text: text.value })
  text.value = ''
}
</script>

<template>
  <main>
    <p>Here: {{ members.map(({ data }) => data?.name).join(', ') }}</p>
    <ul>
      <li v-for="{ id, data, state } in messages" :key="id" :class="state">
        {{ data.text }} <button v-if="state === 'failed'" @click="retry(id)">Send again</button>
      </li>
    </ul>
    <form @submit.prevent="say"><input v-model="text" aria-label="Message" /></form>
    <ol>
      <li v-for="{ id, title } in rows" :key="id">{{ title }}</li>
    </ol>
    <button type="button" :disabled="add.pending" @click="add({ title: 'New card' })">Add a card</button>
  </main>
</template>
