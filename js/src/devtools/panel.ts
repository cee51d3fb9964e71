import type { Client } from '../client/client.js'
import { inspect, type Inspected } from './inspect.js'

const STYLE = `
:host { position: fixed; right: 8px; bottom: 8px; z-index: 2147483647; max-width: min(30rem, calc(100vw - 16px)); box-sizing: border-box;
  color-scheme: light dark; background: Canvas; color: CanvasText; border: 1px solid GrayText; border-radius: 6px; font: 13px/1.5 system-ui, sans-serif }
summary { padding: 6px 10px; cursor: pointer }
section { max-height: 50vh; overflow: auto; padding: 0 10px; border-block: 1px solid GrayText }
h2 { margin: 8px 0 0; font-size: inherit }
ul { margin: 0 0 8px; padding: 0; list-style: none; overflow-wrap: anywhere }
button { margin: 8px 10px; font: inherit }
`

// Often enough to seem at once.
const LOOK_MS = 200

/** A server that renders pages has no elements, and may import this all the same. */
const Base = globalThis.HTMLElement ?? (class {} as typeof HTMLElement)

/** A small panel that shows what a client does, without values: `<tidewire-devtools>`. */
export class DevtoolsElement extends Base {
  /** Default: the newest client that the page has made. */
  client: Client | undefined
  #timer: ReturnType<typeof setInterval> | undefined
  #shown: Inspected | undefined
  readonly #title = make('summary', 'Tidewire')
  readonly #all = make('section')
  readonly #said = make('output')

  connectedCallback(): void {
    if (!this.shadowRoot) {
      const copy = make('button', 'Copy report')
      copy.type = 'button'
      copy.onclick = () => void this.#copy()
      // It scrolls, also by keyboard.
      this.#all.tabIndex = 0
      this.#all.setAttribute('aria-label', 'What the client does')
      // A page may forbid elements with styles.
      const style = new CSSStyleSheet()
      style.replaceSync(STYLE)
      const root = this.attachShadow({ mode: 'open' })
      root.adoptedStyleSheets = [style]
      root.append(make('details', this.#title, this.#all, copy, this.#said))
    }
    // The module with the client may come later than this element.
    this.#look()
    this.#timer = setInterval(() => this.#look(), LOOK_MS)
  }

  disconnectedCallback(): void {
    clearInterval(this.#timer)
  }

  #report(): Inspected | undefined {
    try {
      return inspect(this.client).getSnapshot()
    } catch {
      return undefined // There is no client yet.
    }
  }

  #look(): void {
    const now = this.#report()
    if (!now || now === this.#shown) return
    this.#shown = now
    this.#title.textContent = `Tidewire: ${now.connection.status}`
    this.#all.replaceChildren(...Object.entries(lines(now)).flatMap(([title, all]) => [make('h2', title), make('ul', ...(all.length ? all : ['none']).map((line) => make('li', line)))]))
  }

  async #copy(): Promise<void> {
    const text = JSON.stringify({ at: Date.now(), ...this.#report() }, null, 2)
    try {
      await navigator.clipboard.writeText(text)
      this.#said.textContent = 'Copied'
    } catch {
      console.log(text)
      this.#said.textContent = 'The browser forbids it: see the console'
    }
  }
}

declare global {
  interface HTMLElementTagNameMap {
    'tidewire-devtools': DevtoolsElement
  }
}

if (globalThis.customElements && !customElements.get('tidewire-devtools')) customElements.define('tidewire-devtools', DevtoolsElement)

/** What the panel says, by title. */
function lines({ connection, queries, outbox, records, events }: Inspected): Readonly<Record<string, readonly string[]>> {
  return {
    Connection: [line(connection.status, connection.code, `since ${time(connection.since)}`, connection.retryAt && `again at ${time(connection.retryAt)}`)],
    'Live queries': queries.map(({ name, status, code, since, rows, version, drifts, notInstant }) =>
      line(`${name}: ${status}`, code, `since ${time(since)}`, `${rows} rows`, version && `version ${version}`, drifts && `${drifts} drifts`, notInstant && `not instant. ${notInstant}`),
    ),
    Writes: outbox.writes.map(({ name, status, code, at, tries }) => line(`${name}: ${status}`, code, `made at ${time(at)}`, tries && `${tries} tries`)),
    'Not as the server has them': records.map(({ record, writes }) => `${record}: ${writes.join(', ')}`),
    Events: events.map(({ at, what, name = what, status, code }) => line(`${time(at)} ${name}: ${status}`, code)).reverse(),
  }
}

const line = (...parts: readonly (string | number | undefined)[]) => parts.filter(Boolean).join(', ')

const time = (at: number) => new Date(at).toLocaleTimeString()

function make<K extends keyof HTMLElementTagNameMap>(tag: K, ...children: readonly (Node | string)[]): HTMLElementTagNameMap[K] {
  const element = document.createElement(tag)
  element.append(...children)
  return element
}
