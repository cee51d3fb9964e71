import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import type { Browser, BrowserContextOptions, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, inject, it, onTestFinished } from 'vitest'
import { launch, screenshot, screenshotFolder, troubles } from './browser.js'
import { freePort } from './server.js'
import { deadline, expectFast } from '../test/support/settings.js'

interface Facts {
  readonly address: string
  readonly key: string
  readonly command: string
  readonly phone?: { readonly address: string }
  readonly snippets: readonly { readonly name: string; readonly file: string; readonly text: string }[]
}

declare const axe: { run(): Promise<{ violations: { id: string; nodes: { html: string }[] }[] }> }

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')
const run = promisify(execFile)
const poll = (read: () => unknown, timeout = 60_000) => expect.poll(read, { timeout, interval: 20 })
// Kept after the tests, for people to look at.
const pictures = screenshotFolder('dev')

const TEAMS_SQL = `
CREATE TABLE teams (id INTEGER PRIMARY KEY, owner TEXT NOT NULL);
CREATE TABLE members (team_id INTEGER NOT NULL, user_id TEXT NOT NULL, PRIMARY KEY (team_id, user_id));
CREATE TABLE tasks (id INTEGER PRIMARY KEY, team_id INTEGER NOT NULL, title TEXT NOT NULL);
CREATE TABLE edits (id INTEGER PRIMARY KEY, team_id INTEGER NOT NULL REFERENCES teams, data BLOB NOT NULL);
INSERT INTO teams VALUES (1, 'ann'), (2, 'ann');
INSERT INTO members VALUES (1, 'ann'), (1, 'bob'), (2, 'ann');
INSERT INTO tasks VALUES (1, 1, 'Draw the logo'), (2, 2, 'Pay the rent');`

const TEAMS_YAML = `
database: sqlite:app.db
entities:
  - {name: team, from: teams, visible: id IN (SELECT team_id FROM members WHERE user_id = $actor.id)}
  - {name: task, from: tasks, visible: team_id IN VISIBLE team, writable: [team_id, title]}
mutations: [{name: addTask, entity: task, insert: {team_id: $team, title: $title}, guard: authenticated}]
queries: [{name: tasks, entity: task, where: team_id = $team, order: id, guard: authenticated}]
channels: [{pattern: 'team.{id}', guard: authenticated, row: {entity: team, write: 'TRUE'}, presence: true}]
durable_streams: [{pattern: 'reply.{id}', guard: authenticated, row: {entity: team}}]
documents: [{pattern: 'note.{id}', guard: authenticated, row: {entity: team, write: owner = $actor.id}, updates: edits}]`

// With --lan the server advertises this name and stays on the loopback, where the browser finds it.
const LAN_HOST = 'phone.test'

let browser: Browser

beforeAll(async () => {
  browser = await launch()
})
afterAll(() => browser?.close())
afterEach(async () => {
  for (const context of browser.contexts()) await context.close()
})

/** `tidewire dev` in an empty folder. */
class Dev {
  readonly folder = mkdtempSync(join(inject('folder'), 'dev-'))
  readonly #port: number
  readonly #flags: readonly string[]
  #process: ChildProcess | undefined
  #errors = ''
  facts!: Facts

  private constructor(port: number, flags: readonly string[]) {
    this.#port = port
    this.#flags = flags
  }

  static async start(...flags: string[]): Promise<Dev> {
    const dev = new Dev(await freePort(), flags)
    await dev.start()
    onTestFinished(() => dev.stop())
    return dev
  }

  async start(): Promise<void> {
    const env = { ...process.env, TIDEWIRE_TEST_LAN_HOST: LAN_HOST }
    const child = spawn(inject('binary'), ['dev', '--port', String(this.#port), ...this.#flags], { cwd: this.folder, env, stdio: ['ignore', 'pipe', 'pipe'] })
    this.#process = child
    child.stderr.on('data', (data: Buffer) => (this.#errors += data.toString()))
    const said = await new Promise<string>((resolve, reject) => {
      child.stdout.once('data', (data: Buffer) => resolve(data.toString()))
      child.once('exit', () => reject(new Error(`it ended: ${this.#errors}`)))
    })
    const [address = ''] = /http:\S+/.exec(said) ?? []
    this.facts = (await (await fetch(`${address}/dev.json`)).json()) as Facts
  }

  async stop(signal: 'SIGKILL' | 'SIGTERM' = 'SIGTERM'): Promise<void> {
    const child = this.#process
    if (!child || child.exitCode !== null || child.signalCode !== null) return
    const ended = new Promise((resolve) => child.once('exit', resolve))
    child.kill(signal)
    await ended
  }

  snippet(name: string): string {
    return this.facts.snippets.find((snippet) => snippet.name === name)?.text ?? ''
  }

  /** Replaces the configuration in one step. */
  configure(yaml: string): void {
    writeFileSync(join(this.folder, 'new'), yaml)
    renameSync(join(this.folder, 'new'), join(this.folder, 'tidewire.yaml'))
  }

  async open(options: BrowserContextOptions = {}): Promise<StartPage> {
    const page = await (await browser.newContext(options)).newPage()
    const start = new StartPage(page)
    await page.goto(this.facts.address)
    await start.connected()
    return start
  }
}

class StartPage {
  readonly page: Page
  readonly troubles: string[]

  constructor(page: Page) {
    this.page = page
    this.troubles = troubles(page)
  }

  async connected(): Promise<void> {
    await this.page.waitForSelector('#status[data-status=connected]')
    await poll(() => this.page.locator('#listening').innerText()).toMatch(/^[1-9]\d* subscribed$/)
  }

  messages(): Promise<string[]> {
    return this.page.locator('#messages li > :first-child').allInnerTexts()
  }

  steps(): Promise<string[]> {
    return this.page.locator('#steps .done').evaluateAll((steps) => steps.map((step) => (step as HTMLElement).dataset['step'] ?? ''))
  }

  async say(text: string): Promise<void> {
    await this.page.fill('#text', text)
    await this.page.press('#text', 'Enter')
  }
}

/** A page of another port of this machine. */
async function serve(html: string, script = ''): Promise<string> {
  const server = createServer((request, response) => {
    response.setHeader('content-type', request.url === '/script.js' ? 'text/javascript' : 'text/html')
    response.end(request.url === '/script.js' ? script : html)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void server.close())
  return `http://localhost:${(server.address() as AddressInfo).port}`
}

describe('tidewire dev', () => {
  // Shows F01.
  it('serves a page within a second, on which a message can be published, and leaves no file', async () => {
    await Dev.start().then((first) => first.stop()) // the program is in memory
    const began = performance.now()
    const dev = await Dev.start()
    expect((await fetch(dev.facts.address)).status).toBe(200)
    expectFast(performance.now() - began, 1000)
    const start = await dev.open()
    await start.say('Hello from this page')
    await poll(() => start.messages()).toEqual(['Hello from this page'])
    expect(start.troubles).toEqual([])
    await dev.stop()
    expect(readdirSync(dev.folder)).toEqual([])
  })

  // Shows F05.
  it('every program of the page runs as it stands there, and its message appears', async () => {
    const dev = await Dev.start()
    const start = await dev.open()
    const file = (name: string) => {
      const snippet = dev.facts.snippets.find((one) => one.name === name)
      const path = join(dev.folder, snippet?.file ?? '')
      writeFileSync(path, snippet?.text ?? '')
      return path
    }
    const page = async (url: string) => {
      const own = await (await browser.newContext()).newPage()
      await own.goto(url)
      return own
    }
    const programs: Record<string, () => Promise<unknown>> = {
      'Web page': async () => {
        const own = await page(`file://${file('Web page')}`)
        await poll(() => own.locator('li').allInnerTexts()).toContain('Hello from my page')
      },
      React: async () => {
        const { outputFiles } = await build({
          stdin: { contents: `import { createElement } from 'react'; import { createRoot } from 'react-dom/client'; import Hello from ${JSON.stringify(file('React'))}; createRoot(document.getElementById('root')).render(createElement(Hello))`, resolveDir: import.meta.dirname },
          bundle: true,
          format: 'esm',
          jsx: 'automatic',
          write: false,
          nodePaths: [join(import.meta.dirname, '../node_modules')],
          alias: { tidewire: join(import.meta.dirname, '../src/index.ts'), 'tidewire/react': join(import.meta.dirname, '../src/bindings/react.ts') },
          define: { 'process.env.NODE_ENV': '"development"' },
        })
        const own = await page(await serve('<!doctype html><div id="root"></div><script type="module" src="/script.js"></script>', outputFiles[0]?.text))
        await poll(() => start.messages()).toContain('Hello from React')
        await start.say('Hello, React')
        await poll(() => own.locator('li').allInnerTexts()).toContain('Hello, React')
      },
      Python: () => run('python3', [file('Python')]),
      PHP: async () => expect((await run('php', [file('PHP')])).stderr).toBe(''),
      Go: () => run('go', ['run', file('Go')]),
      curl: () => run('sh', [file('curl')]),
    }
    expect(Object.keys(programs)).toEqual(dev.facts.snippets.map(({ name }) => name))
    for (const [name, start] of Object.entries(programs)) await start().catch((error: unknown) => expect.fail(`${name}: ${error}`))
    await poll(() => start.messages()).toEqual(expect.arrayContaining(['page', 'React', 'Python', 'PHP', 'Go', 'curl'].map((who) => `Hello from ${who === 'page' ? 'my page' : who}`)))
  })

  it('the page in the documentation works from the disk', async () => {
    const dev = await Dev.start()
    const [, html = ''] = /```html\n([^]*?)```/.exec(readFileSync(new URL('../../docs/reference/cli.md', import.meta.url), 'utf8')) ?? []
    const path = join(dev.folder, 'page.html')
    writeFileSync(path, html.replace('http://localhost:8080', dev.facts.address).replace('KEY', dev.facts.key))
    const own = await (await browser.newContext()).newPage()
    const heard: string[] = []
    own.on('console', (message) => heard.push(message.text()))
    await own.goto(`file://${path}`)
    const start = await dev.open()
    await poll(() => start.page.locator('#listening').innerText()).toBe('2 subscribed')
    await start.say('Do you hear me?')
    await poll(() => heard.join()).toContain('Do you hear me?')
  })

  // Shows F06.
  it('each first step ticks within a second of being done, and not before', async () => {
    const dev = await Dev.start()
    const start = await dev.open()
    const done: string[] = []
    const ticks = async (step: string) => {
      done.push(step)
      await poll(() => start.steps(), deadline(1000)).toEqual(['published', 'commanded', 'listened'].filter((one) => done.includes(one)))
    }
    expect(await start.steps()).toEqual([])
    // Traffic on other channels completes no step.
    await run('sh', ['-c', dev.facts.command.replace('pub hello', 'pub other')])
    await run('sh', ['-c', dev.snippet('curl').replace('/hello/', '/other/')])
    const own = await (await browser.newContext()).newPage()
    await own.goto(await serve(dev.snippet('Web page').replace("'hello'", "'other'")))
    await own.locator('li').first().waitFor()
    await start.say('at last')
    await poll(() => start.messages()).toContain('at last')
    await ticks('published')
    await run('sh', ['-c', dev.facts.command])
    await ticks('commanded')
    await own.goto(await serve(dev.snippet('Web page')))
    await own.locator('li').first().waitFor()
    await ticks('listened')
  })

  // Shows F04.
  it('a page of another site gets nothing without the key: not by dialing localhost, not from a sandbox, not by a name of its own for this machine', async () => {
    const dev = await Dev.start()
    const start = await dev.open()
    const port = new URL(dev.facts.address).port
    const page = await browser.newPage()
    const says = async (key = '', wrap = (html: string) => html) => {
      const html = `<ul id="list"></ul><script type="module">
        import { createClient } from 'http://localhost:${port}/tidewire.js${key}'
        const client = createClient()
        client.connection.subscribe(({ status, error }) => (document.title = error?.code ?? status))
        client.channel('hello').publish({ text: 'from a stranger' }).catch(() => {})
      </script>`
      const own = await serve(wrap(html))
      await page.goto(own.replace('localhost', 'shop.example.com'))
      return poll(() => page.frames().at(-1)?.title())
    }
    await (await says()).toBe('SOCKET_UNAUTHENTICATED')
    await (await says('', (html) => `<iframe sandbox="allow-scripts" srcdoc="${html.replaceAll('"', '&quot;')}"></iframe>`)).toBe('SOCKET_UNAUTHENTICATED')
    expect(await page.evaluate(async (port) => fetch(`http://localhost:${port}/dev.json`).then((r) => r.text(), String), port)).toMatch(/^TypeError/)

    // The browser takes the server for one of the site's own.
    await page.goto(`http://rebound.example.com:${port}/`)
    await poll(() => page.locator('#trouble').innerText()).toMatch(/development key/)
    expect(await page.content()).not.toContain(dev.facts.key)
    const answer = await page.evaluate(async () => {
      const socket = new WebSocket('/v1/socket', 'tidewire.1')
      return new Promise((resolve) => {
        socket.onmessage = ({ data }) => resolve(data)
      })
    })
    expect(answer).toContain('SOCKET_UNAUTHENTICATED')
    expect(await start.messages()).toEqual([])

    await (await says(`?key=${dev.facts.key}`)).toBe('connected')
    await poll(() => start.messages()).toEqual(['from a stranger'])
  })

  it('a server that was killed and started again has its page back, with new keys', async () => {
    const dev = await Dev.start()
    const start = await dev.open()
    const { key } = dev.facts
    await dev.stop('SIGKILL')
    await poll(() => start.page.locator('#state').innerText()).toBe('disconnected')
    await screenshot(start.page, { path: join(pictures, 'away.png') })
    await dev.start()
    expect(dev.facts.key).not.toBe(key)
    await start.connected()
    await poll(() => start.page.locator('#code').innerText()).toContain(dev.facts.key)
    await start.say('here again')
    await poll(() => start.messages()).toEqual(['here again'])
    expect(readdirSync(dev.folder)).toEqual([])
  })

  it('shows what a new configuration changes, and why a wrong one does not count', async () => {
    const dev = await Dev.start()
    const start = await dev.open()
    const config = start.page.locator('#config')
    expect(await config.isVisible()).toBe(false)
    dev.configure('channels: [{pattern: hello, guard: readonly}]')
    await poll(() => config.innerText()).toContain('channels[0].guard: none → readonly')
    dev.configure('channels: [{pattern: hello, gard: readonly}]')
    await poll(() => config.innerText()).toMatch(/gard.*The previous configuration stays active/s)
    await screenshot(start.page, { path: join(pictures, 'wrong.png'), fullPage: true })
    await expect(run(inject('binary'), ['pub', 'hello', '1', '--url', dev.facts.address])).rejects.toThrow('TOPIC_FORBIDDEN')
    expect(await start.page.locator('#declared button').allInnerTexts()).toEqual(['hello'])
    expect(await start.page.locator('#steps').isVisible()).toBe(false)
  })

  it('shows the declarations of a configuration as a chosen user', async () => {
    const dev = await Dev.start()
    const sql = (text: string) => run('sqlite3', ['-cmd', '.timeout 30000', 'app.db', text], { cwd: dev.folder })
    await sql(TEAMS_SQL)
    const { page, troubles } = await dev.open({ viewport: { width: 1280, height: 800 } })
    dev.configure(TEAMS_YAML)
    const shows = (selector: string) => poll(() => page.locator(selector).innerText())
    const enter = async (selector: string, text: string) => {
      await page.fill(selector, text)
      await page.press(selector, 'Enter')
    }
    const select = async (name: string, input: string) => {
      await page.getByRole('button', { name, exact: true }).click()
      await enter('#view-inputs input', input)
    }
    const look = async (name: string) => {
      if (process.env['TIDEWIRE_TEST_LONG'] !== '1') return
      for (const width of [390, 1280]) {
        await page.setViewportSize({ width, height: 800 })
        await screenshot(page, { path: join(pictures, `${name}-${width}.png`), fullPage: true })
        expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(width)
      }
    }

    await page.getByRole('button', { name: 'tasks', exact: true }).click()
    await shows('#view').toContain('Enter a user id')
    await select('tasks', '1')
    await shows('#view-error').toMatch(/TOPIC_FORBIDDEN.*Fix: View as/s)
    await shows('#rejections').toContain('tasks')
    await look('rejected')
    await enter('#user-id', 'bob')
    await shows('#view').toContain('Draw the logo')
    await sql("INSERT INTO tasks VALUES (3, 1, 'Pick a font')")
    await shows('#view').toContain('Pick a font')
    await enter('#user-claims', '{role}')
    await shows('#user-note').toContain('not valid JSON')
    await enter('#user-claims', '{"id": "ann", "claims": {"name": "Ann"}}')
    await shows('#user-now').toBe('ann')
    expect(await page.inputValue('#user-claims')).toBe('{"name":"Ann"}')
    await look('pasted')
    await enter('#user-id', '{"id": "bob", "claims": {"name": "Böb"}}')
    await page.reload()
    await shows('#view').toContain('Pick a font')
    await look('query')
    await poll(() => page.locator('#view th').allInnerTexts()).toEqual(['title', 'id', 'team_id'])
    await enter('#view-inputs input', '2')
    await shows('#view').toContain('No rows')

    await page.getByRole('button', { name: 'addTask' }).click()
    await page.fill('[data-input=title]', 'Book a room')
    await enter('[data-input=team]', '2')
    await shows('#view-error').toContain('WRITE_FORBIDDEN')
    await shows('#view').toMatch(/Rule: task.visible: team_id IN VISIBLE team.*row.team_id = 2/s)
    await look('mutation-rejected')
    await page.fill('[data-input=team]', '1')
    await page.getByRole('button', { name: 'Run', exact: true }).dblclick({ delay: 100 }) // It must write once.
    await shows('#view').toContain('"title": "Book a room"')
    await look('mutation')
    await enter('#user-id', 'bob') // Choosing a user must not write again.
    await shows('#view').toContain('Run writes to your database')
    expect((await sql("SELECT team_id FROM tasks WHERE title = 'Book a room'")).stdout).toBe('1\n')

    await select('team.{id}', '1')
    await shows('#view').toContain('Present (0)')
    await page.evaluate(`Promise.all([import('./tidewire.js'), fetch('dev.json').then((r) => r.json())]).then(([tidewire, { token }]) => {
      const ann = tidewire.createClient({ token: token + '.' + btoa('{"id":"ann","claims":{}}') })
      ann.channel('team.1').presence({ name: 'Ann' })
    })`)
    await shows('#view').toContain('Present (1): ann {"name":"Ann"}')
    await enter('#view .say input', '{"text": "hi"}')
    await shows('#view .feed').toMatch(/\{"text":"hi"\}\s+bob/)
    await look('channel')
    await page.evaluate(AXE)
    expect(await page.evaluate(async () => (await axe.run()).violations)).toEqual([])
    await enter('#view-inputs input', '2')
    await shows('#view-error').toContain('TOPIC_FORBIDDEN')

    const headers = { Authorization: `Bearer ${dev.facts.key}`, 'Content-Type': 'application/json', 'Stream-Closed': 'true' }
    await fetch(`${dev.facts.address}/v1/durable-streams/reply.1`, { method: 'PUT', headers, body: '["Hello, ", "Bob"]' })
    await select('reply.{id}', '1')
    await shows('#view').toMatch(/Hello, Bob\s+Completed/)
    await look('stream')

    await select('note.{id}', '1')
    await shows('#view').toMatch(/may read it, but not edit it.*Size: \d+ bytes/s)
    await look('document')
    await enter('#user-id', 'ann')
    await shows('#view').toContain('may read and edit')
    await sql("DELETE FROM members WHERE user_id = 'ann'")
    await shows('#view').toContain('neither read nor edit')
    expect(troubles).toEqual([])

    await page.getByRole('link', { name: 'Console' }).click()
    await shows('h1').toBe('Overview')
  })

  it('is used by keyboard, on a desktop and on a phone, light and dark, and axe finds nothing', async () => {
    const dev = await Dev.start('--lan')
    const start = await dev.open({ viewport: { width: 1280, height: 800 } })
    const { page } = start
    await page.keyboard.press('Tab')
    await page.keyboard.press('Enter') // skips to the message
    await page.keyboard.type('Hello from this page')
    await page.keyboard.press('Enter')
    await poll(() => start.messages()).toEqual(['Hello from this page'])
    await start.say('averyverylongwordthathasnoplacetobreak'.repeat(4))
    await page.getByRole('tab', { name: 'Web page' }).focus()
    await page.keyboard.press('ArrowLeft')
    expect(await page.getByRole('tab', { selected: true }).innerText()).toBe('curl')
    expect(await page.getByRole('tabpanel').innerText()).toContain('curl http')
    await page.keyboard.press('ArrowRight')
    await page.getByRole('button', { name: 'QR code' }).press('Enter')
    expect(await page.locator('#qr').isVisible()).toBe(true)
    await poll(() => start.steps()).toEqual(['published'])
    await page.evaluate(AXE)
    for (const colorScheme of ['light', 'dark'] as const) {
      for (const [device, width] of [['desktop', 1280], ['phone', 390]] as const) {
        await page.emulateMedia({ colorScheme })
        await page.setViewportSize({ width, height: 800 })
        await screenshot(page, { path: join(pictures, `${device}-${colorScheme}.png`), fullPage: true })
        expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(width)
        const findings = await page.evaluate(async () => (await axe.run()).violations.map(({ id, nodes }) => [id, ...nodes.map(({ html }) => html)]))
        expect(findings, `${device}, ${colorScheme}`).toEqual([])
      }
    }
    expect(start.troubles).toEqual([])
  })

  it('a phone opens the page by the address of the code', async () => {
    const dev = await Dev.start('--lan')
    const address = dev.facts.phone?.address ?? ''
    expect(new URL(address).hostname).toBe(LAN_HOST)
    const { page } = new StartPage(await (await browser.newContext({ viewport: { width: 390, height: 800 }, isMobile: true, hasTouch: true })).newPage())
    await page.goto(address)
    const phone = new StartPage(page)
    await phone.connected()
    await phone.say('It works on my phone too')
    await poll(() => phone.messages()).toEqual(['It works on my phone too'])
    const start = await dev.open()
    await poll(() => start.page.locator('#listening').innerText()).toBe('2 subscribed')
    await phone.say('Here as well')
    await poll(() => start.messages()).toEqual(['Here as well'])
    expect(await page.locator('#code').innerText()).toContain(`${new URL(address).origin}/tidewire.js`)
  })
})
