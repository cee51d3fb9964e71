import { onTestFinished } from 'vitest'
import { type Client, createClient } from '../src/index.js'

/** Returns a client whose token goes to the backend, for a server with `headers: Authorization`. */
export function clientOf(serverUrl: string, token: string): Client {
  const url = `${serverUrl}/v1/socket`
  const client = createClient({ url, token: () => token })
  onTestFinished(() => client.close())
  return client
}
