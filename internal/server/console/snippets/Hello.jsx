// Hello.jsx, with the package tidewire: docs/operations/install.md says how to get it
import { createClient } from 'tidewire'
import { useMessages } from 'tidewire/react'

const client = createClient({ url: 'http://localhost:8080/v1/socket' })
client.channel('hello').publish({ text: 'Hello from React' })

export default function Hello() {
  const { messages } = useMessages('hello')
  return <ul>{messages.map((message) => <li key={message.id}>{message.data.text}</li>)}</ul>
}
