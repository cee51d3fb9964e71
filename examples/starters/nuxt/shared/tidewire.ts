import { createClient, defineChannel, defineMutation, defineQuery } from 'tidewire'

export const client = createClient({ url: import.meta.env.VITE_TIDEWIRE_URL ?? 'http://localhost:8080/v1/socket' })

export const chat = defineChannel('chat.{room}').types<{ message: { text: string }; presence: { name: string } }>()
export const cards = defineQuery<object, { id: number; title: string }>('cards')
export const addCard = defineMutation<{ title: string }>('addCard')
