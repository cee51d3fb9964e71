'use client'

import type { ReactNode } from 'react'
import { useConnection } from 'tidewire/react'
import { client } from './client'
import { SignIn } from './SignIn'

/** Asks for a sign-in when the session ends. All queries are then empty, as after a removal. */
export function Session({ children }: { children: ReactNode }) {
  const { status } = useConnection({ client })
  return status === 'signed-out' ? <SignIn isReturning /> : children
}
