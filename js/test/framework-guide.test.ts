// @vitest-environment happy-dom
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { expect, it, onTestFinished, vi } from 'vitest'
import { defineMutation, defineQuery } from '../src/index.js'
import { createTestClient } from '../src/testing/index.js'

const guide = readFileSync(join(import.meta.dirname, '../../docs/guides/frameworks.md'), 'utf8')
const board = defineQuery('board')

/** Compiles the code of a framework's tab, and imports it. */
async function load(framework: string, compile: (code: string) => string) {
  const [, code = ''] = new RegExp(`<summary>${framework}<.*?\`\`\`\\w+\n(.*?)\`\`\`\n`, 's').exec(guide) ?? []
  const folder = mkdtempSync(join(import.meta.dirname, '.guide-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'board.js')
  writeFileSync(file, compile(code).replace(/tidewire\/(\w+)/, '../../src/$1.js'))
  return import(/* @vite-ignore */ file)
}

// Solid's tab is only type-checked: its JSX needs a compiler that the tests do not have.
const MOUNTS: Record<string, (place: HTMLElement) => Promise<() => unknown>> = {
  async React(place) {
    const { Board } = await load('React', (code) => transformSync(code, { loader: 'tsx', jsx: 'automatic' }).code)
    const root = (await import('react-dom/client')).createRoot(place)
    root.render((await import('react')).createElement(Board, { id: 7 }))
    return () => root.unmount()
  },
  async Vue(place) {
    const { compileScript, parse } = await import('vue/compiler-sfc')
    const compile = (code: string) => compileScript(parse(code).descriptor, { id: 'a', inlineTemplate: true }).content
    const app = (await import('vue')).createApp((await load('Vue', compile)).default, { id: 7 })
    app.mount(place)
    return () => app.unmount()
  },
  async Svelte(target) {
    const { compile } = await import('svelte/compiler')
    const { mount, unmount } = await import('svelte')
    const page = mount((await load('Svelte', (code) => compile(code, {}).js.code)).default, {
      target,
      props: { id: 7 },
    })
    return () => unmount(page)
  },
  async Angular() {
    await import('@angular/compiler')
    const tsconfigRaw = { compilerOptions: { experimentalDecorators: true } }
    const { Board } = await load('Angular', (code) => transformSync(code, { loader: 'ts', tsconfigRaw }).code)
    const app = await (await import('@angular/platform-browser')).bootstrapApplication(Board)
    return () => app.destroy()
  },
}

// Loading four frameworks with their compilers is too slow for the gate.
const long = it.runIf(process.env.TIDEWIRE_TEST_LONG === '1')

long.each(Object.entries(MOUNTS))("the guide's %s tab shows rows and writes, as printed", async (_, mount) => {
  vi.stubGlobal('board', board)
  vi.stubGlobal('renameCard', defineMutation('renameCard'))
  using client = createTestClient()
  await client.setRows(board({ board: 7 }), [{ id: 1, title: 'Old' }])
  const place = document.body.appendChild(document.createElement('app-board'))
  const unmount = await mount(place)
  onTestFinished(async () => {
    await unmount()
    place.remove()
    vi.unstubAllGlobals()
  })
  await expect.poll(() => place.textContent).toBe('Old')
  place.querySelector('button')?.click()
  await expect.poll(() => client.mutations).toEqual([{ mutation: 'renameCard', input: { id: 1, title: 'New' } }])
})
