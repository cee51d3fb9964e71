import { createClient } from 'tidewire'
import { local } from 'tidewire/local'

/** The account of this tab; empty before sign-in. */
export const me = sessionStorage.getItem('account') ?? ''

export const client = createClient({
  url: '/v1/socket',
  token: async () => (me ? (await fetch(`/token/${me}`)).text() : null),
  local: local({ instant: true, persist: true }),
})

export function switchAccount(account: string): void {
  if (me) client.signOut()
  sessionStorage.setItem('account', account)
  location.reload()
}
