import { byId, make, write } from '../../web/dom.js'
import type { Table } from './tables.js'
import { type Client, defineQuery } from './tidewire.js'

type Row = Readonly<Record<string, unknown>>

const MAX_ROWS = 50
const MAX_TEXT = 200

export function cell(value: unknown): HTMLElement {
  if (value === null || value === undefined) return make('td', 'null', 'null')
  const element = make('td', '', (typeof value === 'string' ? value : JSON.stringify(value)).slice(0, MAX_TEXT))
  element.title = element.textContent ?? ''
  return element
}

/** Shows a table's first rows and highlights changes. Returns a function that stops it. */
export function showRows(client: Client, table: Table, polling: boolean): (() => void) | undefined {
  const body = byId('rows', HTMLElement)
  const state = byId('rows-state', HTMLElement)
  const hint = byId('rows-hint', HTMLElement)
  write(byId('table-name', HTMLElement), table.name)
  write(state, 'loading')
  write(hint, '')
  byId('columns', HTMLElement).replaceChildren(...table.columns.map((name) => make('th', '', name)))
  body.replaceChildren()
  if (!table.followed) return undefined

  let known: Set<Row> | undefined
  return client.query(defineQuery<Record<string, never>, Row>(table.query)({})).subscribe(({ rows, status, error }) => {
    const lines = rows.slice(0, MAX_ROWS).map((row) => {
      const line = make('tr', known && !known.has(row) ? 'changed' : '')
      line.append(...table.columns.map((name) => cell(row[name])))
      return line
    })
    body.replaceChildren(...lines)
    if (status === 'live') known = new Set(rows)
    state.dataset['status'] = status === 'live' && polling ? 'polling' : status
    write(state, state.dataset['status'])
    const count =
      rows.length >= MAX_ROWS ? `The first ${MAX_ROWS} rows` : rows.length === 1 ? '1 row' : `${rows.length} rows`
    write(
      hint,
      error?.message ??
        (known ? `${count}. Change the table from your application or an SQL shell, and watch this page.` : ''),
    )
  })
}
