import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import ts from 'typescript'
import { expect, it } from 'vitest'

const { mangle } = (await import('../scripts/mangle.mjs' as string)) as {
  mangle: { mangleProps: RegExp; reserveProps: RegExp }
}

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
/** The folders whose code is built with shortened member names. */
const MANGLED = ['js/src', 'console/web']

const isRenamed = (name: string) => mangle.mangleProps.test(name) && !mangle.reserveProps.test(name)

/** Returns the strings that name a renamed member. Types do not count: they are erased. */
function renamedStrings(code: string): string[] {
  const found: string[] = []
  function visit(node: ts.Node): void {
    if (ts.isLiteralTypeNode(node) || ts.isTemplateLiteralTypeNode(node)) return
    if (ts.isStringLiteralLike(node) && isRenamed(node.text)) found.push(node.text)
    // A template such as `_${name}` computes such a name.
    if (ts.isTemplateHead(node) && node.text.startsWith('_')) found.push(node.text)
    ts.forEachChild(node, visit)
  }
  visit(ts.createSourceFile('file.ts', code, ts.ScriptTarget.Latest))
  return found
}

it.each([
  ["'_run' in state", ['_run']],
  ['state["_run"]', ['_run']],
  ['member(`_run`)', ['_run']],
  ["const state = { '_run': 1 }", ['_run']],
  // biome-ignore lint/suspicious/noTemplateCurlyInString: The string is source code.
  ['state[`_${name}`]', ['_']],
  ["let run: State['_run'] = state._run // '_run'", []],
  ["frame['_bc']", []],
])('the strings of %s that name a renamed member are %j', (code, want) => {
  expect(renamedStrings(code)).toEqual(want)
})

// The build shortens the names of these members but leaves strings as they are, so in the published
// package such a string names nothing.
it.each(MANGLED)('no string in %s names a member that the build renames', (folder) => {
  const files = readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' }).filter((file) =>
    /\.tsx?$/.test(file),
  )
  expect(files).not.toEqual([])
  const found = files.flatMap((file) =>
    renamedStrings(readFileSync(join(ROOT, folder, file), 'utf8')).map((name) => `${file}: ${name}`),
  )
  expect(found).toEqual([])
})
