import { make, write } from '../../web/dom.js'
import { nameOf } from './declarations.js'
import type { ClosedBy } from './tidewire.js'
import { counted, scrolling, showStatus, type View, watch } from './view.js'

const ENDINGS: Record<ClosedBy, string> = {
  writer: 'Completed by its writer.',
  client: 'Stopped by a client.',
  idle: 'Closed because its writer was idle for too long.',
  error: 'Closed because its writer failed.',
}

/** Shows a durable stream's text, and how it ended. Other values get a line of JSON each. */
export function viewStream(view: View): void {
  const { client, declaration, typed, body } = view
  const output = scrolling('output', 'Text')
  const hint = make('p', 'note')
  body.append(output, hint)
  watch(view, client.stream(nameOf(declaration.name, typed)), ({ status, error, values, closedBy }) => {
    showStatus(status, error)
    write(output, values.map((value) => (typeof value === 'string' ? value : `${JSON.stringify(value)}\n`)).join(''))
    const progress = values.length ? `${counted(values.length, 'value')} so far.` : 'Nothing has been written yet.'
    write(hint, closedBy ? ENDINGS[closedBy] : error ? '' : progress)
  })
}
