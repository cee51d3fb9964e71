type Row = Readonly<Record<string, unknown>>

const LABEL = /(^|_)(title|name|subject|label|summary)$/
const REFERENCE = /_(id|uuid|by)$/
const TIME = /_(at|on)$|^(created|updated|modified)$/

/** Lower ranks come first: what names a row, its key, its content, then times and references. */
function rankOf(column: string): number {
  const name = column.replace(/([a-z])([A-Z])/g, '$1_$2').toLowerCase()
  if (LABEL.test(name)) return 0
  if (name === 'id') return 1
  if (TIME.test(name)) return 3
  return REFERENCE.test(name) ? 4 : 2
}

/** Returns a row's columns, the most telling first. Equal ones keep the order of their table. */
export function usefulFirst(row: Row, inTable: readonly string[] = []): string[] {
  const columns = new Set([...inTable.filter((name) => name in row), ...Object.keys(row)])
  return [...columns].sort((a, b) => rankOf(a) - rankOf(b))
}
