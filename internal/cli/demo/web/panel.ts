import type { ConnectionState } from 'tidewire'
import { byId, write } from '../../../server/web/dom.js'

const REASONS: Readonly<Record<string, string>> = {
  CONNECTION_FAILED: 'The server does not answer.',
  CONNECTION_LOST: 'The connection was lost.',
  DRAINING: 'The server is restarting.',
  SERVER_SILENT: 'The server went silent.',
  TOKEN_UNAVAILABLE: 'The server does not answer.',
  SOCKET_UNAUTHENTICATED: 'The server does not take this guest.',
  CLOSED: 'This window closed the connection.',
}

const NAMES: Readonly<Record<ConnectionState['status'], string>> = {
  idle: 'Not connected',
  connecting: 'Connecting',
  connected: 'Connected',
  waiting: 'Waiting',
  'signed-out': 'Signed out',
  stopped: 'Stopped',
}

/** Shows where the connection is, and what it does. */
export class Panel {
  readonly #status = byId('status', HTMLElement)
  readonly #state = byId('state', HTMLElement)
  readonly #countdown = byId('countdown', HTMLElement)
  readonly #reason = byId('reason', HTMLElement)
  readonly #again = byId('again', HTMLButtonElement)
  readonly #session = byId('session', HTMLElement)
  readonly #latency = byId('latency', HTMLElement)
  #timer: ReturnType<typeof setInterval> | undefined

  constructor() {
    byId('reload', HTMLButtonElement).addEventListener('click', () => location.reload())
  }

  /** Called when the connection has stopped and the reader wants another try. */
  onAgain(listener: () => void): void {
    this.#again.addEventListener('click', listener)
  }

  show({ status, error, attempt = 1, session = '', retryAt, updateAvailable }: ConnectionState): void {
    document.documentElement.dataset['connection'] = status
    this.#status.dataset['kind'] = status
    write(this.#state, status === 'connecting' && attempt > 1 ? `Connecting, attempt ${attempt}` : NAMES[status])
    write(this.#reason, error ? (REASONS[error.code] ?? error.code) : '')
    this.#reason.title = error?.cause ?? ''
    this.#again.hidden = status !== 'stopped' && status !== 'signed-out'
    byId('update', HTMLElement).hidden = updateAvailable === undefined
    write(this.#session, session)
    if (!session) write(this.#latency, '–')
    this.#count(retryAt)
  }

  latency(ms: number): void {
    write(this.#latency, `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`)
  }

  received(perSecond: number): void {
    write(byId('received', HTMLElement), `${perSecond} /s`)
  }

  skipped(count: number): void {
    write(byId('skipped', HTMLElement), String(count))
  }

  /** The countdown is for the eye: read aloud, it would never end. */
  #count(retryAt: number | undefined): void {
    clearInterval(this.#timer)
    write(this.#countdown, '')
    if (retryAt === undefined) return
    const show = () => {
      const left = Math.max(0, retryAt - Date.now())
      write(this.#countdown, `again in ${(left / 1000).toFixed(1)} s`)
    }
    show()
    this.#timer = setInterval(show, 100)
  }
}
