'use client'

import { type ComponentProps, useState } from 'react'
import { sharedClient } from 'tidewire'
import { Conversation } from './Conversation'

/** The page of a share link. Its client has the link's token, and not a member's cookie. */
export function Guest({ token, ...conversation }: { token: string } & ComponentProps<typeof Conversation>) {
  useState(() => sharedClient({ url: '/v1/socket', token }))
  return (
    <div className="guest">
      <header>You are reading along as a guest.</header>
      <Conversation {...conversation} />
    </div>
  )
}
