import { byId, make } from '../../web/dom.js'

const MOST = 200
const LONGEST = 2000

/** Adds a message to the list. Anybody may have sent it, with anything in it. */
export function showMessage(data: unknown, from: string): void {
  const feed = byId('feed', HTMLElement)
  const list = byId('messages', HTMLElement)
  const atEnd = feed.scrollHeight - feed.scrollTop - feed.clientHeight < 40
  const item = make('li')
  item.append(make('span', '', textOf(data).slice(0, LONGEST)), make('span', 'pill', from))
  list.append(item)
  while (list.childElementCount > MOST) list.firstElementChild?.remove()
  // Who reads older ones is left there.
  if (atEnd) feed.scrollTop = feed.scrollHeight
}

function textOf(data: unknown): string {
  const text = data !== null && typeof data === 'object' && 'text' in data ? data.text : data
  return typeof text === 'string' ? text : JSON.stringify(data)
}
