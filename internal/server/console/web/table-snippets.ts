import type { Snippet } from './snippets.js'
import type { Server, Table } from './tables.js'

const member = (name: string) => (/^[A-Za-z_]\w*$/.test(name) ? `row.${name}` : `row[${JSON.stringify(name)}]`)

/** Programs that show a table's rows. Query names consist of letters and digits. */
export function tableSnippets(table: Table, { address, key, program }: Server): Snippet[] {
  const keys = table.key.map(member).join(', ')
  const react = [
    "import { createClient, defineQuery } from 'tidewire'",
    "import { useLiveQuery } from 'tidewire/react'",
    '',
    `createClient({ url: '${address}/v1/socket' })`,
    `const list = defineQuery('${table.query}') // dev --types FILE generates typed definitions`,
    '',
    'export function List() {',
    '  const { rows } = useLiveQuery(list())',
    `  return rows.map((row) => <p key={${table.key.length > 1 ? `[${keys}].join()` : keys}}>{JSON.stringify(row)}</p>)`,
    '}',
  ]
  const page = [
    '<pre id="out"></pre>',
    '<script type="module">',
    `  import { createClient, defineQuery } from '${address}/tidewire.js?key=${key}'`,
    `  createClient().query(defineQuery('${table.query}')()).subscribe(({ rows }) => {`,
    '    out.textContent = JSON.stringify(rows, null, 2)',
    '  })',
    '</script>',
  ]
  return [
    { name: 'React', file: 'List.jsx', text: react.join('\n') },
    { name: 'Web page', file: 'list.html', text: page.join('\n') },
    { name: 'Terminal', file: 'list.sh', text: `${program} query ${table.query} --url ${address}` },
  ]
}
