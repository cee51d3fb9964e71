import { byId, make } from '../../web/dom.js'
import { adminList, poll } from './admin.js'

interface Finding {
  readonly code: string
  readonly message: string
  readonly fix: string
}

/** The list of routes shows these, with their fixes. */
const OF_ROUTES = ['ENDPOINT_TABLE_WHOLE', 'ENDPOINT_TIMED']

function entry({ code, message, fix }: Finding): HTMLElement {
  const item = make('li')
  item.append(make('code', 'bad', code), make('p', '', message), make('small', '', `Fix: ${fix}`))
  return item
}

/** Keeps the list of findings current, until the signal aborts. It is hidden while it is empty. */
export function showFindings(key: string, signal: AbortSignal): void {
  let shown = ''
  poll(async () => {
    const all = await adminList<Finding>('findings', key)
    const items = all?.filter(({ code }) => !OF_ROUTES.includes(code))
    // Drawing an unchanged list again would drop the text that the user has selected.
    if (!items || signal.aborted || JSON.stringify(items) === shown) return
    shown = JSON.stringify(items)
    byId('findings-card', HTMLElement).hidden = items.length === 0
    byId('findings', HTMLElement).replaceChildren(...items.map(entry))
  }, signal)
}
