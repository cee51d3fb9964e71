/** The tables of `tidewire dev --database`. */
import { byId, make, write } from '../../web/dom.js'
import { copyButton } from './copy.js'
import { showRows } from './rows.js'
import { showSnippets } from './snippets.js'
import { tableSnippets } from './table-snippets.js'
import type { Client } from './tidewire.js'

/** A table that has a query. */
export interface Table {
  readonly name: string
  readonly query: string
  readonly followed: boolean
  readonly columns: readonly string[]
  readonly key: readonly string[]
  readonly hidden?: readonly string[]
  readonly order?: string
}

/** What the snippets need to know of the server. */
export interface Server {
  readonly address: string
  readonly key: string
  readonly program: string
}

interface Database {
  readonly engine: string
  readonly polling: boolean
  readonly private: boolean
  readonly notes: readonly { readonly text: string; readonly fix?: string }[]
  readonly tables: readonly (Table | { readonly name: string; readonly skipped: string })[]
}

const list = byId('tables', HTMLElement)
const filter = byId('table-filter', HTMLInputElement)
let selected: string | undefined
let stop: (() => void) | undefined

function applyFilter(): void {
  for (const item of list.querySelectorAll('li'))
    item.hidden = !item.querySelector('strong')?.textContent?.toLowerCase().includes(filter.value.toLowerCase())
}
filter.addEventListener('input', applyFilter)

async function request(open?: string): Promise<Database | undefined> {
  const query = new URLSearchParams(location.search)
  if (open) query.set('open', open)
  const response = await fetch(`tables.json?${query}`, { method: open ? 'POST' : 'GET' }).catch(() => undefined)
  // The header shows that the server is unavailable.
  return response?.ok ? ((await response.json()) as Database) : undefined
}

/** Loads the tables, and shows the rows of the selected one. */
export async function showTables(client: Client, server: Server): Promise<void> {
  const database = await request()
  if (!database) return
  const buttons = new Map<Table, HTMLButtonElement>()
  const select = (table: Table) => {
    selected = table.name
    for (const [other, button] of buttons) button.setAttribute('aria-pressed', String(other === table))
    stop?.()
    stop = showRows(client, table, database.polling)
    showSnippets(tableSnippets(table, server), [server.address, server.key], 'table-')
    if (!table.followed) void request(table.name)
  }
  const items = database.tables.map((table) => {
    const item = make('li')
    if ('skipped' in table) {
      item.className = 'skipped'
      item.append(make('strong', '', table.name), make('small', '', `Skipped: ${table.skipped}`))
      return item
    }
    const button = make('button')
    button.append(
      make('strong', '', table.name),
      make('small', '', `Ordered by ${table.order ?? table.key.join(', ')}`),
    )
    if (table.hidden) button.append(make('small', '', `Hidden as secret: ${table.hidden.join(', ')}`))
    button.addEventListener('click', () => select(table))
    buttons.set(table, button)
    item.append(button)
    return item
  })
  list.replaceChildren(...items)
  filter.hidden = items.length <= 8
  applyFilter()
  const tables = [...buttons.keys()]
  const table = tables.find(({ name }) => name === selected) ?? tables[0]
  byId('table-program', HTMLElement).hidden = database.private || !table
  showNotes(database, server)
  if (table) select(table)
}

function command(text: string): HTMLElement {
  const line = make('div', 'cmd')
  line.append(
    make('span', '', text),
    copyButton(() => text.replace(/, and .*/, ''), 'the command', 'plain'),
  )
  return line
}

function showNotes(database: Database, server: Server): void {
  write(byId('engine', HTMLElement), database.engine)
  const next = {
    text: 'These previews are read-only. For permissions, relations and mutations, generate a configuration:',
    fix: `${server.program} init --database URL`,
  }
  const notes = [...database.notes, ...(database.private ? [] : [next])]
  byId('notes', HTMLElement).replaceChildren(
    ...notes.flatMap(({ text, fix }) => [make('p', '', text), ...(fix ? [command(fix)] : [])]),
  )
}
