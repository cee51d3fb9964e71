import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'

const lockOf = (folder: string): Record<string, { version?: string; devDependencies?: object }> =>
  JSON.parse(readFileSync(new URL(`${folder}/package-lock.json`, import.meta.url), 'utf8')).packages
const outer = lockOf('..')
const inner = lockOf('../e2e')

it('e2e has no second copy of a package that keeps global state', () => {
  const stateful = /node_modules\/(react|react-dom|yjs|vitest|solid-js|svelte|vue|@angular\/core)$/
  expect(Object.keys(inner).filter((path) => stateful.test(path))).toEqual([])
})

it('e2e hides no dependency of the client behind another version', () => {
  const paths = Object.keys(outer['']?.devDependencies ?? {}).map((name) => `node_modules/${name}`)
  expect(paths).toContain('node_modules/ai')
  expect(paths.filter((path) => inner[path] && inner[path].version !== outer[path]?.version)).toEqual([])
})
