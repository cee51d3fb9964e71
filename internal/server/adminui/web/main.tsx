import { type ReactNode, useEffect, useRef, useState, useSyncExternalStore } from 'react'
import { createRoot } from 'react-dom/client'
import { Role, SIGNED_OUT, signOut } from './api.js'
import { ChannelDetail, Channels } from './Channels.js'
import { ClientDetail, Connections } from './Connections.js'
import { Documents } from './Documents.js'
import { Endpoints } from './Endpoints.js'
import { Mutations } from './Mutations.js'
import { Nodes } from './Nodes.js'
import { Operations } from './Operations.js'
import { Overview } from './Overview.js'
import { Queries, QueryDetail } from './Queries.js'
import { LINK, SignIn } from './SignIn.js'
import { Streams } from './Streams.js'
import type { Key } from './types.js'

const SECTIONS = {
  Overview,
  Channels,
  Connections,
  Endpoints,
  Queries,
  Mutations,
  Operations,
  Documents,
  Streams,
  Nodes,
}

function listen(type: string, listener: () => void): () => void {
  addEventListener(type, listener)
  return () => removeEventListener(type, listener)
}
const onNavigation = (listener: () => void) => listen('hashchange', listener)

function route(hash: string): [section: string, title: string, screen: ReactNode] {
  const [, path, encoded = '', given = ''] = hash.split('/')
  const name = new URLSearchParams(`name=${encoded}`).get('name') ?? '' // tolerates bad escapes
  switch (name && path) {
    case 'channels':
      return ['Channels', `Channel ${name}`, <ChannelDetail key={hash} name={name} />]
    case 'connections':
      return ['Connections', `Connection ${name}`, <ClientDetail key={hash} kind="connection" name={name} />]
    case 'actors':
      return ['Connections', `Actor ${name}`, <ClientDetail key={hash} kind="actor" name={name} />]
    case 'queries':
      return ['Queries', `Query ${name}`, <QueryDetail key={hash} name={name} given={new URLSearchParams(given)} />]
  }
  const [title, Screen] = Object.entries(SECTIONS).find(([title]) => title.toLowerCase() === path) ?? [
    'Overview',
    Overview,
  ]
  return [title, title, <Screen key={title} />]
}

function App() {
  const [key, setKey] = useState<Key>()
  // A tab whose key has expired may sign in by itself, but not one that its user has signed out.
  const [hasLeft, setLeft] = useState(false)
  const [section, title, screen] = route(useSyncExternalStore(onNavigation, () => location.hash))
  const heading = useRef<HTMLHeadingElement>(null)
  useEffect(() => listen(SIGNED_OUT, () => setKey(undefined)), [])
  useEffect(() => {
    document.title = `${title} · Tidewire`
    heading.current?.focus()
  }, [title])
  function leave() {
    setLeft(true)
    signOut()
  }
  if (!key) return <SignIn done={setKey} resumes={!hasLeft} />
  return (
    <Role value={key.role}>
      <header className="top">
        <b>Tidewire</b>
        <nav>
          {Object.keys(SECTIONS).map((name) => (
            <a key={name} href={`#/${name.toLowerCase()}`} aria-current={name === section && 'page'}>
              {name}
            </a>
          ))}
        </nav>
        <span className="muted">
          {key.name} ({key.role})
        </span>
        <button type="button" onClick={leave}>
          Sign out
        </button>
      </header>
      <main>
        <h1 ref={heading} tabIndex={-1}>
          {title}
        </h1>
        {screen}
      </main>
    </Role>
  )
}

// A link pasted into an open tab changes only the fragment.
onNavigation(() => location.hash.startsWith(LINK) && location.reload())
createRoot(document.body.appendChild(document.createElement('div'))).render(<App />)
