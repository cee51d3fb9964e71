// A page of live endpoints on fake timers, with its backend and a server that only does tickets.
import { onTestFinished, vi } from 'vitest'
import { FakeSocket, type Sent } from './fake.js'

export const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms)

export function show(state: DocumentVisibilityState): void {
  Object.defineProperty(document, 'visibilityState', { value: state, configurable: true })
  onTestFinished(() => void Reflect.deleteProperty(document, 'visibilityState'))
  document.dispatchEvent(new Event('visibilitychange'))
}

/** Adds markup to the page for one test, and returns its element `#field`. */
export function addField(html: string): HTMLInputElement {
  const holder = document.body.appendChild(document.createElement('div'))
  holder.innerHTML = html
  onTestFinished(() => holder.remove())
  return holder.querySelector('#field') as HTMLInputElement
}

/** Gives a field the focus and a value, as typing does. */
export function type(field: HTMLInputElement, value: string, inputType = 'insertText'): void {
  field.focus()
  field.dispatchEvent(new InputEvent('beforeinput', { bubbles: true, composed: true, inputType }))
  if (field.matches('input,textarea')) field.value = value
  else field.textContent = value
}

/** What the backend responds. By default that is its current data and the ticket `tn`. */
export interface Script {
  readonly status?: number
  readonly ticket?: string
  readonly data?: unknown
  readonly headers?: Record<string, string>
  /** How long the body takes after the headers. */
  readonly bodyMs?: number
}

export interface Asked {
  readonly url: string
  readonly at: number
  readonly method: string | undefined
  readonly live: string | null
}

let pages = 0

export class Site {
  /** Each test has a URL, and so a refresher, of its own. */
  readonly url: string
  readonly requests: Asked[] = []
  readonly sockets: FakeSocket[] = []
  /** The version of the rows. */
  version = 1
  latencyMs = 10
  /** It may throw, for a network error. `n` counts the requests from 1. */
  script: (n: number, asked: Asked) => Script = () => ({})
  /** What Tidewire does with a socket that presents a ticket. */
  door: (ticket: string) => 'open' | 'down' | 'refuses' | 'hangs' = () => 'open'
  onResponse = () => {}
  /** What Tidewire's welcomes say. */
  spreadMs = 0

  readonly #waits = new Map<string, Sent & { readonly socket: FakeSocket }>()
  #signals = 0
  /** A test may empty `requests`, and tickets must still differ. */
  #served = 0

  constructor() {
    pages++
    this.url = `http://tidewire-${pages}.test`
    const site = this
    class Socket extends FakeSocket {
      static readonly OPEN = 1
      readyState = 0
      constructor(url: string, protocols: string[]) {
        super(url, protocols)
        site.sockets.push(this)
        setTimeout(() => site.#admit(this), 1)
      }
      override welcome(): void {
        super.welcome({ spreadMs: site.spreadMs })
      }
      override send(text: string): void {
        super.send(text)
        const frame = JSON.parse(text) as Sent
        if (frame.type === 'subscribe') site.#waits.set(String(frame.sid), { ...frame, socket: this })
        if (frame.type === 'unsubscribe') site.#waits.delete(String(frame.sid))
      }
    }
    vi.stubGlobal('WebSocket', Socket)
    vi.stubGlobal('fetch', (url: unknown, init?: RequestInit) => this.#serve(String(url), init))
    onTestFinished(() => void vi.unstubAllGlobals())
  }

  /** The subscriptions that the server has. */
  get waits() {
    return [...this.#waits.values()].map(({ ticket, after }) => ({ ticket, after }))
  }

  get tickets(): unknown[] {
    return this.waits.map(({ ticket }) => ticket)
  }

  /** The seconds between the requests. */
  get gaps(): number[] {
    return this.requests.slice(1).map(({ at }, i) => Math.round((at - Number(this.requests[i]?.at)) / 1000))
  }

  countSince(at: number): number {
    return this.requests.filter((request) => request.at >= at).length
  }

  /** Changes the rows, and ends the subscriptions to a ticket, or all, with a frame. */
  change(only?: string, frame: Record<string, string> = {}): void {
    this.version++
    for (const [sid, { ticket, socket }] of this.#waits) {
      if (only && ticket !== only) continue
      this.#waits.delete(sid)
      this.#signals++
      socket.reply({ type: 'changed', sid, at: `a${this.#signals}`, ...frame })
    }
  }

  /** Changes the rows, and says that all subscriptions wait for their turn. */
  queue(): void {
    this.version++
    for (const [sid, { socket }] of this.#waits) socket.reply({ type: 'queued', for: sid })
  }

  /** Stops Tidewire. */
  stop(): void {
    this.door = () => 'down'
    this.#waits.clear()
    this.sockets.at(-1)?.end(1006)
  }

  #admit(socket: FakeSocket & { readyState: number }): void {
    const door = this.door(String(socket.protocols[1]).replace('tidewire.ticket.', ''))
    if (door === 'hangs') return
    if (door !== 'down') {
      socket.readyState = 1
      socket.answersHeartbeats = door === 'open'
      socket.open()
    }
    if (door === 'refuses') socket.reply({ type: 'refused', re: 'hello', code: 'SOCKET_UNAUTHENTICATED' })
    if (door !== 'open') socket.end(1006)
  }

  async #serve(url: string, init: RequestInit | undefined): Promise<Response> {
    const live = new Headers(init?.headers).get('Tidewire-Live')
    const asked = { url, at: performance.now(), method: init?.method, live }
    const n = this.requests.push(asked)
    const { version } = this
    this.#served++
    const fresh = `t${this.#served}`
    await new Promise((resolve) => setTimeout(resolve, this.latencyMs))
    const { status = 200, data = version, bodyMs, ...script } = this.script(n, asked)
    const ticket = script.ticket ?? (status === 200 && !asked.method ? fresh : '')
    const headers = new Headers({ ...script.headers, ...(ticket && { 'Tidewire-Ticket': ticket }) })
    setTimeout(this.onResponse, 1)
    return {
      ok: status < 300,
      status,
      headers,
      json: async () => (bodyMs ? new Promise((resolve) => setTimeout(resolve, bodyMs, data)) : data),
      text: async () => `<p data-tidewire="${ticket}">${data}</p>`,
    } as Response
  }
}
