import { make, write } from '../../web/dom.js'
import { jsonOrText, nameOf } from './declarations.js'
import type { Channel, ListedMessage, Member, TidewireError } from './tidewire.js'
import { scrolling, showFailure, showStatus, type View, watch } from './view.js'

const FROM_HISTORY = 50
const MAX_TEXT = 2000

/** Shows a channel's messages and who is present, and publishes to it. */
export function viewChannel(view: View): void {
  const { client, declaration, typed, body } = view
  const channel = client.channel(nameOf(declaration.name, typed))
  const present = make('p', 'note')
  const feed = scrolling('feed', 'Messages')
  const list = feed.appendChild(make('ol', 'hello'))
  body.append(present, feed, ...publisher(channel))

  watch(view, channel.messages({ last: declaration.history ? FROM_HISTORY : 0 }), ({ messages, status, error }) => {
    showStatus(status, error)
    const atEnd = feed.scrollHeight - feed.scrollTop - feed.clientHeight < 40
    list.replaceChildren(...messages.map(entry))
    if (status === 'live' && !messages.length) list.append(make('li', 'quiet', 'No messages yet.'))
    if (atEnd) feed.scrollTop = feed.scrollHeight
  })
  if (!declaration.presence) return
  // Joining would make the user appear online in the application, so this only observes.
  const roster = channel.presence()
  view.signal.addEventListener('abort', () => roster.close())
  watch(view, roster, ({ members, total, status }) => {
    write(present, status === 'live' ? `Present (${total}): ${members.map(describe).join(', ') || 'nobody'}` : '')
  })
}

const describe = ({ id, data }: Member) => (data === undefined ? id : `${id} ${JSON.stringify(data)}`)

function entry({ data, from }: ListedMessage): HTMLElement {
  const item = make('li')
  const sender = from ? (from.actor ?? 'anonymous') : 'backend'
  item.append(make('code', '', JSON.stringify(data).slice(0, MAX_TEXT)), make('span', 'pill', sender))
  return item
}

function publisher(channel: Channel): HTMLElement[] {
  const form = make('form', 'say')
  const field = make('input')
  field.placeholder = 'JSON or text'
  field.required = true
  field.setAttribute('aria-label', 'Message')
  form.append(field, make('button', 'primary', 'Publish'))
  const failure = make('div', 'rejection')
  failure.setAttribute('role', 'status')
  form.addEventListener('submit', async (event) => {
    event.preventDefault()
    const text = field.value
    field.value = ''
    try {
      await channel.publish(jsonOrText(text))
      showFailure(failure, undefined)
    } catch (error) {
      field.value ||= text
      showFailure(failure, error as TidewireError)
    }
  })
  return [form, failure]
}
