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

export const client = sharedClient({ url: '/v1/socket', cookies: true, local: local({ markPending: true }) })
