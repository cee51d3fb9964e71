import { read } from 'tidewire/server'
import { cards, chat } from '#lib/tidewire.ts'

export async function load() {
  const server = { url: process.env.TIDEWIRE_URL ?? 'http://localhost:8080', key: process.env.TIDEWIRE_KEY ?? '' }
  return { messages: await read(chat({ room: 'general' }), { ...server, last: 50 }), cards: await read(cards(), server) }
}
