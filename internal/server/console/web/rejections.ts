import { byId, make } from '../../web/dom.js'
import { adminList, poll } from './admin.js'

export interface Rejection {
  readonly time: string
  readonly count: number
  readonly type: string
  readonly name?: string
  readonly actor?: string
  readonly unverified?: boolean
  readonly code?: string
  readonly message?: string
  readonly detail?: string
  readonly rule?: string
  readonly operands?: readonly { readonly name: string; readonly value?: string; readonly missing?: boolean }[]
}

const LISTED = 8

function entry(rejection: Rejection): HTMLElement {
  const { time, count, type, name = '', actor, unverified, code, message, detail, rule } = rejection
  const who = actor ? `${actor}${unverified ? ' (unverified)' : ''}` : 'anonymous'
  const when = `${count > 1 ? `${count} times, ` : ''}${new Date(time).toLocaleTimeString()}`
  const head = make('p')
  head.append(make('code', 'bad', code), make('strong', '', `${type} ${name}`), who, make('small', 'push', when))
  const item = make('li')
  item.append(head, make('small', '', detail ?? message))
  if (rule) item.append(ruleOf(rejection))
  return item
}

/** Shows a rejection's rule, and the values that it has read. */
export function ruleOf({ rule, operands = [] }: Rejection): HTMLElement {
  const values = operands.map(({ name, value, missing }) => (missing ? `${name} is missing` : `${name} = ${value}`))
  const line = make('p')
  line.append(make('code', '', `Rule: ${rule}`), ...values.map((value) => make('code', 'pill', value)))
  return line
}

/** Keeps the list of the newest rejections current, until the signal aborts. */
export function showRejections(key: string, signal: AbortSignal): void {
  let shown = ''
  poll(async () => {
    const items = await adminList<Rejection>(`rejections?limit=${LISTED}`, key)
    // Drawing an unchanged list again would drop the text that the user has selected.
    if (!items || signal.aborted || JSON.stringify(items) === shown) return
    shown = JSON.stringify(items)
    byId('rejections', HTMLElement).replaceChildren(
      ...(items.length ? items.map(entry) : [make('li', 'quiet', 'None.')]),
    )
  }, signal)
}
