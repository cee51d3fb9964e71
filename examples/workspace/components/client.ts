import { organizationClient } from 'better-auth/client/plugins'
import { createAuthClient } from 'better-auth/react'
import { sharedClient } from 'tidewire'
import { local } from 'tidewire/local'

export interface User {
  readonly id: string
  readonly name: string
  /** A guest has come by a share link, and only reads. */
  readonly isGuest?: boolean
}

export const authClient = createAuthClient({ plugins: [organizationClient()] })

// A page has one shared client. So what a guest's page also loads imports only types from here.
export const client = sharedClient({ url: '/v1/socket', cookies: true, local: local({ markPending: true }) })
