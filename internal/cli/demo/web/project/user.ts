import { type Client, createClient } from 'tidewire'
import { local } from 'tidewire/local'
import { signIn } from './backend.js'
import { addTask, type Lane } from './definitions.js'
import { Network } from './network.js'

/** One of the two users, with a connection and an outbox of their own. */
export interface User {
  readonly id: string
  readonly project: number
  readonly client: Client
  readonly network: Network
}

export const nameOf = (id: string) => (id.startsWith('ann') ? 'Ann' : 'Bob')

export function connect(name: 'ann' | 'bob', project: number): User {
  // A client stores its data by the server's URL, so two paths act as two devices.
  const path = `/demo/${name}/`
  const network = new Network(path)
  const client = createClient({
    url: `${path}v1/socket`,
    async token() {
      const session = await signIn()
      if (session.project !== project) location.reload() // The server has dropped the project.
      return session[name]
    },
    local: local({ persist: true, markPending: true }),
    WebSocket: network.WebSocket,
  })
  return { id: `${name}-${project}`, project, client, network }
}

export function addTaskAs({ client, project }: User, title: string, lane: Lane = 'todo') {
  return client.mutate(addTask({ project_id: project, title, lane }))
}
