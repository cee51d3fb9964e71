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
import { SHARP, saveWindows } from './pictures.js'
import { joinConfigs } from './printed.js'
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
  writeFileSync(
    join(root, 'index.html'),
    '<body style="font-family: system-ui; margin: 24px"><div></div><script type="module" src="/src/main.tsx"></script>',
  )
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

  const read = (file: string) => readFileSync(join(root, file), 'utf8')
  /** Saves blocks under the names in their first lines, and builds the page. */
  async function save(...blocks: string[]) {
    for (const code of blocks) writeFileSync(join(root, 'src', code.slice('// '.length, code.indexOf('\n'))), code)
    await build({ root, logLevel: 'error' })
  }
  /** Changes the configuration of the running server, and waits for a new definition. */
  async function declare(text: string, definition: string) {
    writeFileSync(join(root, 'tidewire.yaml'), joinConfigs(read('tidewire.yaml'), block(text)))
    await expect.poll(() => read('src/teams.gen.ts')).toContain(`const ${definition} `)
  }

  await save(block('// connect.ts'), block('// Tasks.tsx'), block('// App.tsx'))
  const site = await preview({ root, logLevel: 'silent', preview: { host: '127.0.0.1', port: 0 } })
  onTestFinished(() => site.close())
  const browser = await launch()
  onTestFinished(() => browser.close())
  const small = { ...SHARP, viewport: { width: 300, height: 390 } }
  const [ann, bob] = [await browser.newPage(small), await browser.newPage(small)]
  const url = site.resolvedUrls?.local[0] ?? ''
  await ann.goto(url)
  await shows(ann, 'p').toEqual(['Draw the logo'])
  run('UPDATE tasks')
  await shows(ann, 'p').toEqual(['Draw the icon'])

  await declare('mutations:', 'addTask')
  await save(block('useMutation'))
  await ann.reload()
  const TASKS = 'p:has(button):not([role])'
  await shows(ann, TASKS).toEqual(['Draw the icon Delete'])
  await ann.context().setOffline(true)
  await ann.fill('input', 'Pick a font')
  await ann.keyboard.press('Enter')
  const both = ['Draw the icon Delete', 'Pick a font Delete']
  await shows(ann, TASKS).toEqual(both)
  await ann.context().setOffline(false)

  await declare('IN VISIBLE', 'teams')
  await save(block('useOutbox'))
  await bob.goto(`${url}?bob`)
  await shows(bob, 'h2').toEqual(['Design'])
  await shows(bob, TASKS).toEqual(both)
  await bob.locator('button').first().click()
  await shows(bob, '[role=alert]').toEqual([expect.stringContaining('You may not do that.')])
  await shows(bob, TASKS).toEqual(both)
  await bob.getByText('Dismiss').click()

  await declare('channels:', 'teamChannel')
  const app = block('useOutbox').replace('</h2>', '</h2><Online team={team.id} />')
  await save(block('// Online.tsx'), `${app}import { Online } from './Online.js'`)
  await ann.reload()
  await shows(ann, 'h2').toEqual(['Design', 'Finance'])
  const ONLINE = '[aria-label=Design] p:first-of-type'
  await shows(ann, ONLINE).toEqual(['Online: ann'])
  await bob.reload()
  await shows(ann, ONLINE).toEqual(['Online: ann, bob'])
  await shows(bob, ONLINE).toEqual([expect.stringMatching(/ann, bob|bob, ann/)])
  await shows(bob, TASKS).toEqual(both)
  await saveWindows(browser, 'tutorial.png', { 'Ann’s window': ann, 'Bob’s window': bob })

  run('DELETE FROM members')
  await shows(bob, 'main').toEqual(['You are in no team.'])
  await shows(ann, ONLINE).toEqual(['Online: ann'])
  run('app.db "INSERT')
  await shows(bob, TASKS).toEqual(both)
  await shows(ann, ONLINE).toEqual(['Online: ann, bob'])
})
