/** The card that shows the selected declaration. */
import { byId, make, write } from '../../web/dom.js'
import type { Declaration, Typed } from './declarations.js'
import type { ClientWithStreams, Observable } from './tidewire.js'

/** What a view works with. It ends when the signal aborts. */
export interface View {
  readonly declaration: Declaration
  readonly typed: Typed
  readonly body: HTMLElement
  readonly signal: AbortSignal
  /** The chosen user's client and token. */
  readonly client: ClientWithStreams
  readonly token: string
  /** The development key, for the admin API. */
  readonly key: string
}

export interface Failure {
  readonly code: string
  readonly cause: string
  readonly fix?: string | undefined
}

export function watch<State>({ signal }: View, source: Observable<State>, run: (state: State) => void): void {
  const stop = source.subscribe(run)
  signal.addEventListener('abort', () => stop())
}

export function showFailure(target: HTMLElement, failure: Failure | undefined): void {
  if (!failure) {
    target.replaceChildren()
    return
  }
  const { code, cause } = failure
  // The server's advice is to declare the name, but this page lists only what is declared.
  const fix =
    code === 'TOPIC_FORBIDDEN' ? 'View as another user, or see the rule under Recent rejections.' : failure.fix
  target.replaceChildren(make('code', 'bad', code), make('p', '', cause), fix ? make('p', '', `Fix: ${fix}`) : '')
}

export function showStatus(status: string, failure?: Failure): void {
  const label = byId('view-status', HTMLElement)
  label.dataset['status'] = status
  write(label, status === 'refused' ? 'rejected' : status)
  showFailure(byId('view-error', HTMLElement), failure)
}

export const counted = (count: number, noun: string) => `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`

/** An element that scrolls, which the keyboard must be able to reach. */
export function scrolling(className: string, label: string): HTMLElement {
  const element = make('div', className)
  element.tabIndex = 0
  element.setAttribute('role', 'group')
  element.setAttribute('aria-label', label)
  return element
}
