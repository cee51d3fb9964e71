/**
 * The start page of `tidewire dev`. It speaks with its server as every page does: through the
 * client that the server serves.
 */
import { byId, make, write } from '../../web/dom.js'
import { startTheme } from '../../web/theme.js'
import { showApplication } from './application.js'
import { showConfig, type ConfigState } from './config.js'
import { copyButton } from './copy.js'
import type { Application } from './declarations.js'
import { showEndpoints } from './endpoints.js'
import { showFindings } from './findings.js'
import { showMessage } from './messages.js'
import { showSnippets, type Snippet } from './snippets.js'
import { showTables } from './tables.js'
import { createClient, defineChannel, TidewireError } from './tidewire.js'

/** What the server says once. */
interface Facts {
  readonly address: string
  readonly key: string
  /** This page's own. */
  readonly token: string
  readonly command: string
  readonly program: string
  readonly database: boolean
  /** Absent if the configuration declares nothing. */
  readonly application?: Application
  /** The configuration has a database and a backend key. */
  readonly endpoints: boolean
  readonly snippets: readonly Snippet[]
  /** How other devices of the network open this page. */
  readonly phone?: { readonly address: string; readonly size: number; readonly path: string }
}

/** What the server says whenever it changes. */
interface State {
  readonly published: boolean
  readonly commanded: boolean
  readonly listened: boolean
  readonly listening: number
  /** Changes with each reload. */
  readonly server: string
  readonly config?: ConfigState
}

const YAML = 'channels:\n  - pattern: news\n    guard: readonly'

const load = async (signal?: AbortSignal): Promise<Facts> => {
  const response = await fetch(`dev.json${location.search}`, signal ? { signal } : {})
  if (!response.ok) throw new Error(((await response.json()) as { detail: string }).detail)
  const facts = (await response.json()) as Facts
  // Another device knows the server by another name.
  const here = (text: string) => text.replaceAll(facts.address, location.origin)
  return { ...facts, address: location.origin, snippets: facts.snippets.map((one) => ({ ...one, text: here(one.text) })) }
}

const trouble = byId('trouble', HTMLElement)
startTheme(byId('theme', HTMLButtonElement))
// The console signs in as this page does, which on another device takes the key in the address.
byId('console', HTMLAnchorElement).search = location.search

// The server makes new keys at each start, so the page asks for its own whenever it connects anew.
let shown: Facts | undefined
let server = ''
const client = createClient({
  async token({ signal }) {
    const facts = await load(signal).catch((error: Error) => {
      // A server that is away is told as the state of the connection.
      if (!(error instanceof TypeError)) {
        document.body.dataset['view'] = 'tutorial'
        write(trouble, error.message)
      }
      throw error
    })
    if (shown?.token !== facts.token) show(facts)
    shown = facts
    return facts.token
  },
})

function show(facts: Facts): void {
  showView(facts)
  for (const card of document.querySelectorAll<HTMLElement>('[data-database]')) card.hidden = !facts.database
  write(byId('address', HTMLElement), new URL(facts.address).host)
  showSnippets(facts.snippets, [facts.address, facts.key])
  byId('command', HTMLElement).replaceChildren(make('span', '', facts.command), copyButton(() => facts.command, 'the command', 'plain'))
  byId('connect', HTMLElement).replaceChildren(
    ...(['Address', 'Key'] as const).flatMap((name) => {
      const value = name === 'Key' ? facts.key : facts.address
      const row = make('dd')
      row.append(make('code', '', value), copyButton(() => value, `the ${name.toLowerCase()}`, 'plain'))
      return [make('dt', '', name), row]
    }),
    ...(facts.phone ? phone(facts.phone) : []),
  )
}

async function reloadView(): Promise<void> {
  const facts = await load().catch(() => undefined) // the header shows a lost connection
  if (facts) showView(facts)
}

function phone({ address, size, path }: NonNullable<Facts['phone']>): HTMLElement[] {
  const code = byId('qr', SVGSVGElement)
  // With the margin that readers need.
  code.setAttribute('viewBox', `-3 -3 ${size + 6} ${size + 6}`)
  code.querySelector('path')?.setAttribute('d', path)
  const button = make('button', 'plain', 'QR')
  button.type = 'button'
  button.setAttribute('aria-label', 'QR code for a phone')
  button.setAttribute('aria-expanded', 'false')
  button.addEventListener('click', () => {
    const shown = code.toggleAttribute('hidden')
    button.setAttribute('aria-expanded', String(!shown))
  })
  const row = make('dd')
  row.append(make('code', '', new URL(address).origin), size ? button : '')
  return [make('dt', '', 'On a phone'), row]
}

byId('yaml', HTMLElement).replaceChildren(make('span', '', YAML), copyButton(() => `${YAML}\n`, 'the configuration', 'plain'))

const status = byId('status', HTMLElement)
client.connection.subscribe(({ status: now, error }) => {
  status.dataset['status'] = now
  write(byId('state', HTMLElement), now === 'connected' ? '' : now === 'waiting' ? 'disconnected' : 'connecting')
  if (error && now !== 'waiting') write(trouble, error.message)
})

const hello = client.channel(defineChannel('hello').types<{ message: unknown }>()())
let leaveHello: (() => void) | undefined
let polling = new AbortController()

function viewOf({ application, endpoints }: Facts): 'application' | 'endpoints' | 'tutorial' {
  if (application) return 'application'
  return endpoints ? 'endpoints' : 'tutorial'
}

/** Shows the view that fits the configuration. Only the tutorial subscribes to its channel. */
function showView(facts: Facts): void {
  const view = viewOf(facts)
  document.body.dataset['view'] = view
  polling.abort()
  polling = new AbortController()
  showFindings(facts.key, polling.signal)
  showEndpoints(facts.key, view === 'endpoints', polling.signal)
  showApplication(facts.application, facts)
  if (view !== 'tutorial') {
    leaveHello?.()
    leaveHello = undefined
    return
  }
  leaveHello ??= hello.on('message', ({ data, from }) => {
    byId('quiet', HTMLElement).hidden = true
    const own = from && from.session === client.connection.getSnapshot().session
    showMessage(data, own ? 'this page' : from ? (from.actor ?? 'a client') : 'backend')
  })
}

client.channel(defineChannel('tidewire.dev').types<{ message: State }>()()).on(
  'message',
  ({ data }) => {
    for (const step of document.querySelectorAll<HTMLElement>('[data-step]')) {
      const done = data[step.dataset['step'] as 'published']
      step.classList.toggle('done', done)
      step.querySelector('.tick')?.setAttribute('aria-label', done ? 'Done' : 'To do')
    }
    write(byId('listening', HTMLElement), `${data.listening} subscribed`)
    showConfig(data.config)
    if (shown?.database && server !== data.server) void showTables(client, shown)
    if (server !== data.server) void reloadView()
    server = data.server
  },
  { last: 1 },
)

const text = byId('text', HTMLInputElement)
byId('say', HTMLFormElement).addEventListener('submit', async (event) => {
  event.preventDefault()
  const said = text.value.trim()
  if (!said) return text.focus()
  text.value = ''
  try {
    await hello.publish({ text: said })
    write(trouble, '')
  } catch (error) {
    text.value ||= said
    write(trouble, error instanceof TidewireError ? error.message : String(error))
  }
})
