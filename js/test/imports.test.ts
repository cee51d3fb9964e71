import { readdirSync, readFileSync } from 'node:fs'
import { posix } from 'node:path'
import { expect, it } from 'vitest'

const src = new URL('../src/', import.meta.url)

const filesOf = (folder: string): string[] => readdirSync(new URL(folder, src)).map((file) => `${folder}/${file}`)

/** Returns the files that a file imports, type imports included, as paths below src. */
function importsOf(file: string): string[] {
  const text = readFileSync(new URL(file, src), 'utf8')
  const imports = text.matchAll(/(?:from |import[ (])'(\.[^']+)\.js'/g)
  return [...imports].map(([, path]) => posix.join(posix.dirname(file), `${path}.ts`))
}

it('imports within and between src/local and src/write form no cycle', () => {
  const files = [...filesOf('local'), ...filesOf('write')]
  const checked = new Set<string>()
  function visit(file: string, path: readonly string[]): void {
    expect(path).not.toContain(file)
    if (checked.has(file) || !files.includes(file)) return
    for (const next of importsOf(file)) visit(next, [...path, file])
    checked.add(file)
  }
  for (const file of files) visit(file, [])
})

it.each(filesOf('write'))('%s imports nothing from src/local', (file) => {
  expect(importsOf(file).filter((path) => path.startsWith('local/'))).toEqual([])
})
