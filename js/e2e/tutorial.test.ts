import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Page } from 'playwright-core'
import { build, preview } from 'vite'
import { expect, inject, it, onTestFinished } from 'vitest'
import { launch } from './browser.js'
import { unpackTidewire } from './locked.js'
import { documented } from './site.js'
import { pack } from './starter.js'

const block = (text: string) => documented('guides/tutorial.md', text)
const shows = (page: Page, selector: string) => expect.poll(() => page.locator(selector).allInnerTexts())

/** Makes what the Vite template would, with the packed package. */
function createProject(): string {
  const root = mkdtempSync(join(inject('folder'), 'tutorial-'))
  unpackTidewire(root, pack())
  for (const name of ['react', 'react-dom']) {
    symlinkSync(fileURLToPath(new URL(`../node_modules/${name}`, import.meta.url)), join(root, 'node_modules', name))
  }
  mkdirSync(join(root, 'src'))
  writeFileSync(join(root, 'index.html'), '<div></div><script type="module" src="/src/main.tsx"></script>')
  writeFileSync(join(root, 'tsconfig.json'), '{"compilerOptions": {"jsx": "react-jsx"}}')
  writeFileSync(
    join(root, 'src/main.tsx'),
    `import { createRoot } from 'react-dom/client'
    import App from './App.tsx'
    createRoot(document.querySelector('div')).render(<App />)`,
  )
  return root
}

it('the tutorial works as it is written', async () => {
  const root = createProject()
  const env = { ...process.env, PATH: dirname(inject('binary')) + delimiter + process.env.PATH }
  const run = (text: string) => execFileSync('bash', ['-ec', block(text)], { cwd: root, env })
  writeFileSync(join(root, 'schema.sql'), block('CREATE TABLE'))
  run('< schema.sql')
  writeFileSync(join(root, 'tidewire.yaml'), block('entities:'))
  run('VITE_ANN=')

  const flags = ['--types', 'src/teams.gen.ts', '--local', '--port', '0']
  const server = spawn(inject('binary'), ['dev', ...flags], { cwd: root })
  const ended = once(server, 'exit')
  onTestFinished(async () => {
    server.kill()
    await ended
  })
  let output = ''
  for (const stream of [server.stdout, server.stderr]) stream.on('data', (data: Buffer) => (output += data))
  await expect.poll(() => output).toContain('Ctrl-C')
  await expect.poll(() => existsSync(join(root, 'src/teams.gen.ts'))).toBe(true)
  const { host } = new URL(/dev on (\S+)/.exec(output)?.[1] ?? '')
  writeFileSync(join(root, '.env.local'), `${readFileSync(join(root, '.env.local'))}VITE_HOST=${host}\n`)

  writeFileSync(join(root, 'src/App.tsx'), block('function App'))
  await build({ root, logLevel: 'error' })
  const site = await preview({ root, logLevel: 'silent', preview: { host: '127.0.0.1', port: 0 } })
  onTestFinished(() => site.close())
  const browser = await launch()
  onTestFinished(() => browser.close())
  const [ann, bob] = [await browser.newPage(), await browser.newPage()]
  const url = site.resolvedUrls?.local[0] ?? ''
  await ann.goto(url)
  const ONLINE = '[aria-label=Design] p:first-of-type'
  await shows(ann, ONLINE).toEqual(['Online: ann'])
  await bob.goto(`${url}?bob`)
  await shows(ann, 'h2').toEqual(['Design', 'Finance'])
  await shows(bob, 'h2').toEqual(['Design'])
  await shows(ann, ONLINE).toEqual(['Online: ann, bob'])

  const TASKS = '[aria-label=Design] p:has(button)'
  const both = ['Draw the logo Delete', 'Pick a font Delete']
  await bob.fill('input', 'Pick a font')
  await bob.keyboard.press('Enter')
  await shows(ann, TASKS).toEqual(both)
  await bob.locator('button').first().click()
  await shows(bob, '[role=alert]').toEqual([expect.stringContaining('You may not do that.')])
  await shows(bob, TASKS).toEqual(both)
  await bob.getByText('Dismiss').click()

  await ann.context().setOffline(true)
  await shows(ann, '[role=status]').toEqual(['Connecting… Unsaved changes: 0'])
  await ann.locator('[aria-label=Finance] input').fill('File the taxes')
  await ann.keyboard.press('Enter')
  await shows(ann, '[role=status]').toEqual(['Connecting… Unsaved changes: 1'])
  await ann.context().setOffline(false)
  const saved = () =>
    execFileSync('sqlite3', ['-cmd', '.timeout 5000', 'app.db', 'SELECT title FROM tasks'], { cwd: root })
  await expect.poll(() => String(saved())).toContain('File the taxes')

  run('DELETE FROM members')
  await shows(bob, 'main').toEqual(['You are in no team.'])
  await shows(ann, ONLINE).toEqual(['Online: ann'])
  run('app.db "INSERT')
  await shows(bob, TASKS).toEqual(both)
  await shows(ann, ONLINE).toEqual(['Online: ann, bob'])
})
