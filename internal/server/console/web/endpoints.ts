import { byId, make, write } from '../../web/dom.js'
import { FOLLOWED, LEGEND, NO_ROUTES, noReads, type Read, type Route } from '../../web/endpoints.js'
import { adminList, poll } from './admin.js'

const count = (n: number, noun: string) => `${n} ${noun}${n === 1 ? '' : 's'}`

function line({ name, followed, cause, fix }: Read): HTMLElement {
  const head = make('p')
  head.append(make('span', `pill ${followed}`, FOLLOWED[followed]), make('code', '', name))
  const item = make('div', 'read')
  item.append(head)
  if (cause) item.append(make('p', '', cause), make('small', '', `Fix: ${fix}`))
  return item
}

function entry(route: Route): HTMLElement {
  const totals = `${count(route.tickets, 'ticket')}, ${count(route.signals, 'signal')}`
  const head = make('p')
  head.append(make('strong', '', route.name), make('small', 'push', totals))
  const item = make('li')
  item.append(head, ...route.reads.map(line))
  if (route.reads.length === 0) item.append(make('small', '', noReads(route)))
  return item
}

/**
 * Keeps the list of routes current, until the signal aborts. An empty list is hidden, unless it is
 * what the page is about.
 */
export function showEndpoints(key: string, isMain: boolean, signal: AbortSignal): void {
  let shown = ''
  poll(async () => {
    const items = await adminList<Route>('endpoints', key)
    // Drawing an unchanged list again would drop the text that the user has selected.
    if (!items || signal.aborted || JSON.stringify(items) === shown) return
    shown = JSON.stringify(items)
    byId('endpoints-card', HTMLElement).hidden = items.length === 0 && !isMain
    write(byId('endpoints-note', HTMLElement), items.length ? LEGEND : NO_ROUTES)
    byId('endpoints', HTMLElement).replaceChildren(...items.map(entry))
  }, signal)
}
