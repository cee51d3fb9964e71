'use client'

import Link from 'next/link'
import { usePathname, useRouter } from 'next/navigation'
import { type ReactNode, useEffect, useState } from 'react'
import type { InitialRows } from 'tidewire'
import { local } from 'tidewire/local'
import { useConnection, useLiveQuery, useMutation, usePagedQuery } from 'tidewire/react'
import { saveDocuments } from 'tidewire/yjs'
import { allConversations, startConversation, type WorkspacesRow, workspaces } from '@/tidewire.gen'
import { NOT_BLANK } from './AuthForm'
import { Avatar } from './Avatar'
import { authClient, client, type User } from './client'
import { useDiscardLostNotes } from './membership'
import { Unsent } from './Unsent'

function NavLink({ href, children }: { href: string; children: ReactNode }) {
  return (
    <Link href={href} aria-current={usePathname() === href ? 'page' : undefined}>
      {children}
    </Link>
  )
}

function Unread({ count }: { count: number }) {
  if (count === 0) return null
  return (
    <span className="unread" role="img" aria-label={`${count} unread`}>
      {count}
    </span>
  )
}

/** The open conversation is being read, so its count would only flicker. */
function unreadIn(conversations: WorkspacesRow['conversations'], path: string): number {
  const others = conversations.filter(({ id }) => path !== `/c/${id}`)
  return others.reduce((sum, { unread }) => sum + unread, 0)
}

/** Identifies the current page and connection. It is undefined while offline. */
function whereabouts(): string | undefined {
  const { connection } = client.connection.getSnapshot()
  return navigator.onLine && connection ? `${connection} ${location.pathname}` : undefined
}

/** How many conversations come with a workspace: the limit in tidewire.yaml. */
const NEWEST = 50

function Workspace({ id, name, conversations }: WorkspacesRow) {
  const router = useRouter()
  const path = usePathname()
  const start = useMutation(startConversation)
  // A workspace comes with its newest conversations. The paginated list replaces them on request.
  const [isExpanded, setExpanded] = useState(false)
  const all = usePagedQuery(isExpanded ? allConversations({ workspace: id }) : null)
  const shown = all.rows.length > 0 ? all.rows : conversations
  const hasOlder = all.rows.length > 0 ? all.hasMore : conversations.length === NEWEST

  function create(form: FormData) {
    const conversation = local.id()
    const before = whereabouts()
    const { accepted } = start({ id: conversation, workspace: id, title: String(form.get('title')).trim() })
    accepted.then(
      () => {
        // After an outage or on another page, the user is busy with something else.
        if (before && before === whereabouts()) router.push(`/c/${conversation}`)
      },
      () => {}, // Unsent shows the rejection.
    )
  }

  return (
    <section>
      <header>
        <h2>{name}</h2>
        <NavLink href={`/w/${id}`}>People</NavLink>
      </header>
      {all.hasPrevious && (
        <button type="button" className="plain" onClick={all.loadPrevious}>
          Show newer
        </button>
      )}
      {shown.map((conversation) => (
        <NavLink key={conversation.id} href={`/c/${conversation.id}`}>
          <span>{conversation.title}</span>
          <Unread count={unreadIn([conversation], path)} />
        </NavLink>
      ))}
      {hasOlder && (
        <button type="button" className="plain" onClick={isExpanded ? all.loadMore : () => setExpanded(true)}>
          Show older
        </button>
      )}
      <form action={create}>
        <input
          name="title"
          aria-label="New conversation"
          placeholder="+ New conversation"
          maxLength={80}
          {...NOT_BLANK}
        />
      </form>
    </section>
  )
}

function SignOut() {
  const [hasFailed, setFailed] = useState(false)

  async function signOut() {
    setFailed(false)
    await saveDocuments()
    // Only the server can end the session, because a page cannot remove its cookie.
    const { error } = await authClient.signOut().catch((error: unknown) => ({ error }))
    if (error) return setFailed(true)
    client.signOut()
    location.assign('/sign-in')
  }

  return (
    <>
      <button type="button" className="plain" onClick={signOut}>
        Sign out
      </button>
      {hasFailed && <p role="alert">You are still signed in. Signing out needs a connection.</p>}
    </>
  )
}

export function Sidebar({ me, initial }: { me: User; initial: InitialRows }) {
  const { rows } = useLiveQuery(workspaces(), { initial })
  const { status } = useConnection()
  // Notes that were edited offline are sent from any page.
  useEffect(() => void saveDocuments(), [])
  useDiscardLostNotes(me)
  // On a phone the menu is open on one page, so navigating closes it.
  const path = usePathname()
  const [openOn, setOpenOn] = useState<string>()
  const open = openOn === path
  const current = rows.find(
    ({ id, conversations }) => path === `/w/${id}` || conversations.some(({ id }) => path === `/c/${id}`),
  )
  const all = rows.flatMap(({ conversations }) => conversations)
  return (
    <aside className="sidebar" data-open={open} data-home={path === '/'}>
      <header>
        <Link className="brand" href="/">
          Workspace
        </Link>
        {current && <strong className="current">{current.name}</strong>}
        {status === 'waiting' && <output className="badge">Offline</output>}
        <button type="button" className="menu" aria-expanded={open} onClick={() => setOpenOn(open ? undefined : path)}>
          Menu <Unread count={unreadIn(all, path)} />
        </button>
      </header>
      <nav>
        {rows.map((workspace) => (
          <Workspace key={workspace.id} {...workspace} />
        ))}
      </nav>
      <Unsent me={me} />
      <footer>
        <Avatar name={me.name} />
        <span>{me.name}</span>
        <SignOut />
      </footer>
    </aside>
  )
}
