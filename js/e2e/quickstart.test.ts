import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, inject, it, onTestFailed, onTestFinished } from 'vitest'
import { launch, screenshot, screenshotFolder } from './browser.js'
import { startPostgres } from './postgres.js'

declare const axe: { run(): Promise<{ violations: { id: string }[] }> }

const path = (relative: string) => fileURLToPath(new URL(relative, import.meta.url))
const guide = readFileSync(path('../../docs/guides/quickstart.md'), 'utf8')
const block = (language: string) => guide.split(`\`\`\`${language}\n`)[1]?.split('```')[0] ?? ''
const shows = (page: Page, selector: string) =>
  expect.poll(() => page.locator(selector).textContent(), { timeout: 60_000 })
const pictures = screenshotFolder('dev')

const SCHEMA = `
CREATE TABLE users (id SERIAL PRIMARY KEY, name text, password_hash text);
CREATE TABLE todos (id SERIAL PRIMARY KEY, user_id integer NOT NULL REFERENCES users, title text NOT NULL, done boolean NOT NULL);
CREATE TABLE audit_log (line text);
${Array.from({ length: 24 }, (_, i) => `CREATE TABLE warehouse_${i} (id integer PRIMARY KEY);`).join('')}
CREATE TABLE "z<img src=x>" ("<img src=y>" text PRIMARY KEY); INSERT INTO "z<img src=x>" VALUES ('<img src=z>');
INSERT INTO users (name) VALUES ('Ann'), ('Bob');
INSERT INTO todos (user_id, title, done) VALUES (1, 'Mend the nets', false), (2, 'Buy rope', true);`

let browser: Browser
beforeAll(async () => {
  browser = await launch()
})
afterAll(() => browser?.close())

/** Starts `tidewire dev`, and returns its address. */
async function dev(cwd: string, ...flags: string[]): Promise<string> {
  const child = spawn(inject('binary'), ['dev', '--port', '0', ...flags], { cwd })
  const ended = once(child, 'exit')
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data: Buffer) => (output += data.toString()))
  onTestFailed(() => console.error(output))
  onTestFinished(async () => {
    child.kill()
    await ended
  })
  await expect.poll(() => output, { timeout: 60_000 }).toContain('Ctrl-C')
  return /dev on (\S+)/.exec(output)?.[1] ?? ''
}

async function open(url: string, prepare?: (page: Page) => Promise<void>): Promise<Page> {
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 } })
  onTestFinished(() => page.close())
  await prepare?.(page)
  await page.goto(url)
  return page
}

/** Makes the start page miss the first states that the server publishes after a reload. */
const delayStateChannel = (page: Page) =>
  page.routeWebSocket(/socket/, (socket) => {
    const server = socket.connectToServer()
    socket.onMessage((frame) => {
      if (frame.includes('"tidewire.dev"')) setTimeout(() => server.send(frame), 500)
      else server.send(frame)
    })
  })

async function openHTML(html: string, script = ''): Promise<Page> {
  const server = createServer(({ url }, response) =>
    response.setHeader('Content-Type', url === '/' ? 'text/html' : 'text/javascript').end(url === '/' ? html : script),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return open(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`)
}

async function openReact(folder: string, code: string, component: string, env = {}): Promise<Page> {
  const contents = `${code}\nimport { createRoot } from 'react-dom/client'\ncreateRoot(document.querySelector('div')).render(<${component} />)`
  const { outputFiles } = await build({
    stdin: { contents, loader: 'tsx', resolveDir: folder },
    alias: { tidewire: path('../src/index.ts'), 'tidewire/react': path('../src/bindings/react.ts') },
    nodePaths: [path('../node_modules')],
    define: { 'import.meta.env': JSON.stringify(env) },
    jsx: 'automatic',
    format: 'esm',
    bundle: true,
    write: false,
  })
  return openHTML('<div></div><script type="module" src="app.js"></script>', outputFiles[0]?.text)
}

describe.each(['postgres', 'sqlite'])('the quickstart on %s', (engine) => {
  const folder = mkdtempSync(join(inject('folder'), 'quickstart-'))
  const tidewire = (...args: string[]) => execFileSync(inject('binary'), args, { cwd: folder, encoding: 'utf8' }).trim()
  let database: Awaited<ReturnType<typeof startPostgres>>
  beforeAll(async () => {
    const sql = (text: string) =>
      void execFileSync('sqlite3', ['-cmd', '.timeout 30000', 'app.db', text.replaceAll('SERIAL', 'integer')], {
        cwd: folder,
      })
    database = engine === 'postgres' ? await startPostgres() : { url: 'app.db', sql, stop: () => Promise.resolve() }
    if (process.env['CI'] === 'true') expect(database).toBeDefined()
    database?.sql(SCHEMA)
  })
  afterAll(() => database?.stop())

  it('shows live tables, with code that works', async ({ skip }) => {
    if (!database) return skip()
    const page = await open(await dev(folder, '--database', database.url), delayStateChannel)
    await shows(page, '#rows').toContain('Buy rope')
    database.sql("UPDATE todos SET title = 'Buy more rope' WHERE id = 2")
    await shows(page, '#rows').toContain('Buy more rope')
    await shows(page, '#tables .skipped').toContain('audit_log')
    await screenshot(page, { path: join(pictures, `${engine}.png`) })
    await page.evaluate(readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8'))
    expect(await page.evaluate(async () => (await axe.run()).violations)).toEqual([])

    await shows(await openReact(folder, await page.innerText('#table-code'), 'List'), 'div').toContain('Mend the nets')
    await page.click('#table-tab-1')
    await shows(await openHTML(await page.innerText('#table-code')), 'pre').toContain('Mend the nets')

    // This table is not followed until it is opened.
    await page.setViewportSize({ width: 390, height: 800 })
    await page.fill('#table-filter', 'img')
    await page.click('#tables button:visible')
    await shows(page, '#rows').toBe('<img src=z>')
    expect(await page.locator('img').count()).toBe(0)
    await screenshot(page, { path: join(pictures, `${engine}-phone.png`) })
  })

  it('leads to a writable React list', async ({ skip }) => {
    if (!database) return skip()
    tidewire('init', '--database', database.url, '--tables', 'todos,users')
    const side = (other: string) =>
      block('diff')
        .split('\n')
        .filter((line) => !line.startsWith(other))
        .map((line) => line.slice(1))
        .join('\n')
    const file = join(folder, 'tidewire.yaml')
    expect(readFileSync(file, 'utf8')).toContain(side('+'))
    writeFileSync(file, readFileSync(file, 'utf8').replace(side('+'), side('-')))
    const address = await dev(folder, '--types', 'src/tidewire.gen.ts')
    await expect.poll(() => existsSync(join(folder, 'src/tidewire.gen.ts'))).toBe(true)
    tidewire('types', '--check', 'src/tidewire.gen.ts')
    const page = await openReact(join(folder, 'src'), block('tsx'), 'App', {
      VITE_HOST: new URL(address).host,
      VITE_TOKEN: tidewire('token', '--subject', '1'),
    })
    await shows(page, 'main').toBe('Mend the nets Delete')
    await page.click('[type=checkbox]')
    await page.waitForSelector(':checked')
    await page.click('button')
    await shows(page, 'main').toBe('')
    await page.fill('[name=title]', 'Chart the shoal')
    await page.keyboard.press('Enter')
    await shows(page, 'main').toBe('Chart the shoal Delete')
  })
})
