import { make, write } from '../../web/dom.js'
import { usefulFirst } from './columns.js'
import { inputsOf, queryInput } from './declarations.js'
import { cell } from './rows.js'
import { defineQuery } from './tidewire.js'
import { counted, scrolling, showStatus, type View, watch } from './view.js'

type Row = Readonly<Record<string, unknown>>

const MAX_ROWS = 200

/** Shows a query's live rows, and highlights those that changed last. */
export function viewQuery(view: View): void {
  const { client, declaration, typed, body } = view
  const frame = scrolling('rows', 'Rows')
  const table = frame.appendChild(make('table'))
  const head = table.createTHead().insertRow()
  const lines = table.createTBody()
  const hint = make('p', 'note')
  body.append(frame, hint)

  let known: Set<Row> | undefined
  const query = defineQuery<Record<string, unknown>, Row>(declaration.name)
  watch(view, client.query(query(queryInput(inputsOf(declaration), typed))), ({ rows, status, error }) => {
    showStatus(status, error)
    const columns = usefulFirst(rows[0] ?? {}, declaration.columns)
    frame.hidden = !rows.length
    head.replaceChildren(...columns.map((name) => make('th', '', name)))
    lines.replaceChildren(
      ...rows.slice(0, MAX_ROWS).map((row) => {
        const line = make('tr', known && !known.has(row) ? 'changed' : '')
        line.append(...columns.map((name) => cell(row[name])))
        return line
      }),
    )
    if (status === 'live') known = new Set(rows)
    write(hint, status === 'live' ? summary(rows.length) : '')
  })
}

function summary(count: number): string {
  if (count === 0) return 'No rows. Either none match, or the rules hide them from this user.'
  return count > MAX_ROWS ? `The first ${MAX_ROWS} of ${counted(count, 'row')}` : counted(count, 'row')
}
