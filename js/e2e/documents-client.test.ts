// tidewire/yjs and backend.document against the binary.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, inject, it, onTestFinished, vi } from 'vitest'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'
import { createClient, type WebSocketLike } from '../src/index.js'
import { openDocument, signOut } from '../src/integrations/yjs/index.js'
import { createBackend, toNodeHandler } from '../src/server/index.js'
import { generator } from '../test/support/random.js'
import { LONG } from '../test/support/settings.js'
import { launch } from './browser.js'
import { configuration, type Database, KEY, startDatabase, textOf } from './documents.js'
import { Fixture } from './fixture.js'
import { sign } from './jwt.js'
import { Proxy as Network } from './proxy.js'
import { DemoServer, until } from './server.js'

const SECRET = 'secret-of-the-backend-0123456789abc'
const GUIDE = readFileSync(new URL('../../docs/guides/documents.md', import.meta.url), 'utf8')

function updateOf(text: string): Uint8Array {
  const doc = new Y.Doc()
  doc.getText('text').insert(0, text)
  return Y.encodeStateAsUpdate(doc)
}

async function open(url: string, name: string, user: string, backoff = { minMs: 20, maxMs: 200 }) {
  const client = createClient({
    url: `${url}/v1/socket`,
    token: sign({ sub: user }),
    backoff,
  })
  const handle = openDocument(name, { client })
  onTestFinished(() => void client.signOut())
  await until('the document', () => !!handle.getSnapshot().doc)
  const doc = handle.getSnapshot().doc as Y.Doc
  const status = () => handle.getSnapshot().status
  return { client, handle, doc, text: doc.getText('text'), status }
}

describe.each(['SQLite', 'PostgreSQL'] as const)('on %s', (engine) => {
  let database: Database
  let server: DemoServer
  const templates = new Set<string>()
  const changes: { seq: number; document: string; actors: readonly string[] }[] = []
  const failingSeeds = new Set<string>()
  let accepting = true
  const app = createServer(
    toNodeHandler(
      createBackend({ secret: SECRET }).handler({
        seed({ document }) {
          if (failingSeeds.has(document)) throw new Error('the template is unavailable')
          return templates.has(document) ? updateOf('template') : null
        },
        webhook(event) {
          if (!accepting) throw new Error('the backend is down')
          if (event.type === 'changed') changes.push(event)
        },
        onError: () => {},
      }),
    ),
  )
  const backend = (page: number) => createBackend({ url: server.url, key: KEY, yjs: Y }).document(`page.${page}`)
  const member = (page: number, role?: string) =>
    database.sql(`BEGIN; DELETE FROM members WHERE page_id = ${page} AND user_id = 'ann';
      ${role ? `INSERT INTO members VALUES (${page}, 'ann', '${role}');` : ''} COMMIT`)

  let file: string
  const everywhere = it.runIf(LONG || engine === 'SQLite')
  const doctor = () =>
    new Promise<string>((resolve) => execFile(inject('binary'), ['doctor', '-c', file], (_, output) => resolve(output)))

  beforeAll(async () => {
    database = await startDatabase(engine)
    await once(app.listen(0, '127.0.0.1'), 'listening')
    const url = `http://127.0.0.1:${(app.address() as AddressInfo).port}/tidewire`
    const config = configuration(database, `app: {url: '${url}', secret: ${SECRET}}`)
      .replace(/.*'small\..*\n/, '')
      .replace('touch: edited_at', 'seed: app\n    webhooks: [changed]\n    max_bytes: 64KiB')
    file = join(mkdtempSync(join(inject('folder'), 'doctor-')), 'tidewire.yaml')
    writeFileSync(file, config)
    // The table gets the columns of the webhook as doctor prints them.
    database.sql((await doctor()).match(/(?<=^ +)(ALTER|UPDATE|CREATE INDEX) .*;$/gm)?.join('\n') ?? '')
    server = await DemoServer.start(config)
  })
  afterAll(async () => {
    app.close()
    await server?.stop()
    await database?.stop()
  })

  it('gives four first openers one template, and stores one of four seeds', async () => {
    const page = database.page()
    templates.add(`page.${page}`)
    const all = await Promise.all(['ann', 'bob', 'ann', 'bob'].map((user) => open(server.url, `page.${page}`, user)))
    for (const { status } of all) await expect.poll(status).toBe('saved')
    expect(all.map(({ doc }) => textOf(doc))).toEqual(Array(4).fill('template'))
    const other = backend(database.page())
    const seeded = await Promise.all(all.map(() => other.seed(updateOf('once'))))
    expect([seeded.filter(Boolean).length, textOf(await other.read())]).toEqual([1, 'once'])
  })

  everywhere('keeps a document closed for writers and readers while its seed fails', async () => {
    const name = `page.${database.page()}`
    templates.add(name)
    failingSeeds.add(name)
    const [writer, reader] = [await open(server.url, name, 'ann'), await open(server.url, name, 'eve')]
    for (const { handle, status } of [writer, reader]) {
      await expect.poll(status).toBe('offline')
      expect(handle.getSnapshot()).toMatchObject({ editable: false, loaded: false })
    }
    failingSeeds.delete(name)
    await expect.poll(writer.handle.getSnapshot).toMatchObject({ status: 'saved', editable: true, loaded: true })
    await expect.poll(reader.handle.getSnapshot).toMatchObject({ status: 'read-only', editable: false, loaded: true })
    expect([textOf(writer.doc), textOf(reader.doc)]).toEqual(['template', 'template'])
  })

  everywhere('saves the edits that come just before client.signOut', async () => {
    const page = database.page()
    const { client, text, status } = await open(server.url, `page.${page}`, 'ann')
    await expect.poll(status).toBe('saved')
    for (const letter of 'last words') text.insert(text.length, letter)
    expect(client.signOut()).toBe(1)
    await expect.poll(() => textOf(database.rebuild(page))).toBe('last words')
  })

  everywhere('does not wait out a reconnect delay to save before signing out', async () => {
    const page = database.page()
    const network = await Network.start(server.url)
    onTestFinished(() => network.stop())
    const { client, text, status } = await open(network.url, `page.${page}`, 'ann', { minMs: 2e9, maxMs: 2e9 })
    await expect.poll(status).toBe('saved')
    network.cut()
    await expect.poll(status).toBe('offline')
    text.insert(0, 'train')
    expect(await signOut({ client, timeoutMs: 30_000 })).toBe(0)
    expect(textOf(database.rebuild(page))).toBe('train')
  })

  everywhere('edits as a user under the row guard, and restores for open and offline editors', async () => {
    const page = database.page()
    const type = (word: string) => (doc: Y.Doc) => doc.getText('text').insert(0, word)
    await backend(page).edit(type('one'), { as: 'ann' })
    await backend(page).edit((doc) => doc.getMap('map').set('shape', new Y.Map([['x', 1]])))
    for (const as of ['eve', 'mallory'])
      await expect(backend(page).edit(type('no'), { as })).rejects.toMatchObject({ code: 'TOPIC_FORBIDDEN' })
    await expect(backend(page).edit(type('no'), { as: '' })).rejects.toMatchObject({ code: 'DATA_INVALID' })
    await expect(backend(page).edit(type('x'.repeat(70_000)))).rejects.toMatchObject({ code: 'BODY_TOO_LARGE' })
    await expect(backend(999).read()).rejects.toMatchObject({ code: 'RECORD_GONE' })
    const version = await backend(page).read()

    const [ann, bob] = [await open(server.url, `page.${page}`, 'ann'), await open(server.url, `page.${page}`, 'bob')]
    await expect.poll(ann.status).toBe('saved')
    ann.doc.getMap('map').delete('shape')
    ann.text.delete(0, 2)
    ann.text.insert(0, 'thre')
    await expect.poll(() => textOf(bob.doc)).toBe('three')
    bob.client.close()
    bob.doc.getMap('map').set('offline', true)
    expect(bob.status()).toBe('offline')
    await backend(page).restore(version)
    await expect.poll(() => textOf(ann.doc)).toBe('one')
    bob.client.connect()
    for (const { doc } of [ann, bob]) {
      await expect.poll(() => doc.getMap('map').toJSON()).toEqual({ shape: { x: 1 }, offline: true })
      expect(textOf(doc)).toBe('one')
    }
  })

  it('gives one text after two restores at once, and loses no conditional edit', async () => {
    const page = backend(database.page())
    await page.seed(updateOf('Hello world'))
    const version = await page.read()
    await page.edit((doc) => doc.getText('text').delete(0, 11))
    await Promise.all([page.restore(version), page.restore(version)])
    expect(textOf(await page.read())).toBe('Hello world')

    const count = (doc: Y.Doc) => doc.getMap<number>('map').set('n', (doc.getMap<number>('map').get('n') ?? 0) + 1)
    const counts = await Promise.all([1, 2, 3, 4].map(() => page.edit(count, { ifUnchanged: true })))
    expect(counts.sort()).toEqual([1, 2, 3, 4])
  })

  it('gives one text after two restores at once while somebody keeps typing', async () => {
    const page = backend(database.page())
    await page.seed(updateOf('Hello world'))
    const version = await page.read()
    await page.edit((doc) => doc.getText('text').delete(0, 11))

    // Each upload of a restore follows a keystroke, and waits for the upload of the other restore.
    const typist = new Y.Doc()
    const send = globalThis.fetch
    let other: (() => void) | undefined
    let running = 2
    vi.stubGlobal('fetch', async (url: string, init: RequestInit) => {
      if (init.method !== 'POST') return send(url, init)
      const headers = new Headers(init.headers)
      headers.delete('tidewire-if-state')
      typist.getText('notes').insert(0, 'x')
      await send(url, { ...init, headers, body: Y.encodeStateAsUpdate(typist) as Uint8Array<ArrayBuffer> })
      await new Promise<void>((resolve) => {
        const waiting = other
        other = waiting ? undefined : resolve
        waiting?.()
        if (waiting || running === 1) resolve()
      })
      return send(url, init)
    })
    onTestFinished(() => void vi.unstubAllGlobals())
    const restore = async () => {
      await page.restore(version)
      running--
      other?.()
    }
    await Promise.all([restore(), restore()])
    expect(textOf(await page.read())).toBe('Hello world')
  })

  it('sends changed with the authors, also after a crash', async () => {
    await backend(database.page()).seed(updateOf('before the crash'))
    await expect.poll(() => changes.length).toBeGreaterThan(0)
    const page = database.page()
    accepting = false
    for (const as of ['bob', 'ann']) await backend(page).edit((doc) => doc.getText('text').insert(0, as), { as })
    const crashes = LONG || engine === 'SQLite'
    if (crashes) await server.stop('SIGKILL')
    accepting = true
    if (crashes) await server.start()
    await expect
      .poll(() => changes.find(({ document }) => document === `page.${page}`)?.actors, { timeout: 60_000 })
      .toEqual(['ann', 'bob'])
    expect(changes.filter(({ seq }, i) => seq <= (changes[i - 1]?.seq ?? 0))).toEqual([])
    const waiting = () => database.sql(`SELECT id FROM page_updates WHERE page_id = ${page} AND NOT notified`)
    await expect.poll(waiting, { interval: 200, timeout: 60_000 }).toEqual([])
    expect(textOf(database.rebuild(page))).toBe('annbob')
  })

  it.runIf(engine === 'SQLite')('says that WebSocket is blocked when only the client connects', async () => {
    class Blocked extends WebSocket {
      constructor(url: string, protocols: string[]) {
        super(url.replace('/v1/', '/blocked/'), protocols)
      }
    }
    const client = createClient({
      url: `${server.url}/v1/socket`,
      token: sign({ sub: 'ann' }),
      transports: ['websocket', 'stream', 'poll'],
      WebSocket: Blocked as unknown as WebSocketLike,
    })
    onTestFinished(() => void client.signOut())
    const { getSnapshot } = openDocument(`page.${database.page()}`, { client })
    await expect
      .poll(getSnapshot, { timeout: 60_000 })
      .toMatchObject({ status: 'offline', editable: true, reason: expect.stringContaining('WebSocket is blocked') })
  })

  everywhere('does not open a document whose only row is unreadable, until that is deleted', async () => {
    const page = database.page()
    database.insert(page, new Uint8Array([9, 9, 9]))
    const { handle, status } = await open(server.url, `page.${page}`, 'ann')
    await expect
      .poll(handle.getSnapshot)
      .toMatchObject({ status: 'offline', editable: false, reason: expect.stringContaining('not a Yjs update') })
    const report = await doctor()
    expect(report).toContain(`page_updates (page_id = ${page}, 3 bytes) is not a Yjs update`)
    // PostgreSQL generates these keys, and never repeats one.
    expect(report.includes('KEY_REUSED') || report.includes('is ever used again')).toBe(engine === 'SQLite')
    database.sql(`DELETE FROM page_updates WHERE page_id = ${page}`)
    await expect.poll(status).toBe('saved')
  })

  it.runIf(engine === 'SQLite')("the guide's y-websocket gets a new token, and outlasts a denial", async () => {
    const page = database.page()
    member(page)
    const answers = ['wrong', new Error('the backend is down')]
    const fetchToken = async () => {
      const answer = answers.shift() ?? sign({ sub: 'ann' })
      if (answer instanceof Error) throw answer
      return new Response(answer)
    }
    const recipe = (/^import \{ WebsocketProvider.*?\n\n(.*?)^```$/ms.exec(GUIDE)?.[1] ?? '')
      .replace('wss://example.com', server.url.replace('http', 'ws'))
      .replace('page.7', `page.${page}`)
    const AsyncFunction = fetchToken.constructor as FunctionConstructor
    const run = new AsyncFunction('WebsocketProvider', 'Y', 'fetch', `${recipe}; return provider`)
    const provider: WebsocketProvider = await run(WebsocketProvider, Y, fetchToken)
    onTestFinished(() => provider.destroy())
    const closes: unknown[] = []
    provider.on('connection-close', (event) => closes.push(event?.code))
    provider.doc.getText('text').insert(0, 'kept')
    await expect.poll(() => closes.slice(0, 3), { timeout: 60_000 }).toEqual([4401, 4401, 4403])
    member(page, 'editor')
    await until('the document', () => provider.synced, 60_000)
    await expect.poll(() => textOf(database.rebuild(page)), { interval: 200 }).toBe('kept')
  })

  everywhere('never says saved while the table lacks an edit', { timeout: 600_000 }, async () => {
    const page = database.page()
    const network = await Network.start(server.url)
    onTestFinished(() => network.stop())
    const ann = await open(network.url, `page.${page}`, 'ann')
    const undo = new Y.UndoManager(ann.text, { captureTimeout: 0 })
    const seen = new Set<string>()
    const lies: string[] = []
    const check = () => {
      seen.add(ann.status())
      if (ann.status() === 'saved' && textOf(database.rebuild(page)) !== textOf(ann.doc)) lies.push(textOf(ann.doc))
    }
    onTestFinished(ann.handle.subscribe(check))
    const random = generator(1)
    const type = async () => {
      if (ann.text.length > 0 && random() < 0.3) ann.text.delete(0, 1)
      else ann.text.insert(ann.text.length, 'k')
      check()
      await sleep(random() * 30)
    }
    const during = async (status: string, begin: () => unknown, end: () => unknown) => {
      await begin()
      await type()
      await expect.poll(ann.status).toBe(status)
      await type()
      await end()
    }
    const paste = (length: number) =>
      during(
        'too-large',
        () => ann.text.insert(ann.text.length, 'P'.repeat(length)),
        () => {
          while (textOf(ann.doc).includes('P')) undo.undo()
        },
      )
    const revoke = (status: string, role?: string) =>
      during(
        status,
        () => member(page, role),
        () => member(page, 'editor'),
      )
    const faults = [
      () => network.cut(),
      () => paste(70_000),
      () => paste(400_000),
      () => revoke('denied'),
      () => revoke('read-only', 'reader'),
      () =>
        during(
          'offline',
          async () => {
            // A denied document stays denied during an outage.
            await expect.poll(ann.status).not.toBe('denied')
            await server.stop('SIGKILL')
          },
          () => server.start(),
        ),
    ]
    for (let step = 0; step < (LONG ? 60 : faults.length); step++) {
      await type()
      await faults[step < faults.length ? step : Math.floor(random() * faults.length)]?.()
      await type()
      if (random() < 0.5) await expect.poll(ann.status).toBe('saved')
    }
    await expect.poll(ann.status).toBe('saved')
    expect([lies, seen.size]).toEqual([[], 7])
  })
})

it("the guide's editor tells the truth in Chromium", { timeout: 600_000 }, async () => {
  // The test pastes 9 and 14 units against a limit of 8. Chromium takes minutes to lay out 14 MB.
  const unit = LONG ? 64 << 10 : 8 << 10
  const database = await startDatabase('SQLite')
  database.sql(`INSERT INTO pages (id) VALUES (7); INSERT INTO members VALUES (7, 'ann', 'editor')`)
  const server = await DemoServer.start(configuration(database).replace('touch: edited_at', `max_bytes: ${8 * unit}`))
  onTestFinished(() => server.stop())
  writeFileSync(
    server.file('page.ts'),
    `import { createClient } from 'tidewire'
    import { openDocument } from 'tidewire/yjs'
    const tokens = ${JSON.stringify({ ann: sign({ sub: 'ann' }), bob: sign({ sub: 'bob' }) })}
    window.user = 'ann'
    window.client = createClient({ url: '/v1/socket', token: () => tokens[window.user] })
    document.body.innerHTML = '<p id="status"></p><div id="editor"></div>'
    ${/^```ts\n(.*?)^```$/ms.exec(GUIDE)?.[1]}
    let shown, unmount
    openDocument('page.7').subscribe((state) => {
      document.querySelector('#status').textContent = state.status
      if (state.provider === shown?.provider && state.editable === shown?.editable) return
      shown = state
      unmount?.()
      unmount = mountEditor(document.querySelector('#editor'), state.provider, state.editable)
    })`,
  )
  const nodePaths = ['node_modules', '../node_modules'].map((folder) => fileURLToPath(new URL(folder, import.meta.url)))
  const fixture = await Fixture.serve(server.url, server.file('page.ts'), { nodePaths })
  onTestFinished(() => fixture.stop())
  const browser = await launch()
  onTestFinished(() => browser.close())
  const tab = await browser.newPage()
  const says = (status: string) => expect.poll(() => tab.textContent('#status'), { timeout: 60_000 }).toBe(status)
  const type = (text: string) => tab.locator('.tiptap').pressSequentially(text)
  const editor = `document.querySelector('.tiptap').editor`
  async function saved(text: string): Promise<void> {
    await says('saved')
    expect(database.rebuild(7).getXmlFragment('default').toString()).toContain(text)
  }
  /** Returns the text on the device, after the writes that have begun. */
  async function stored(): Promise<string> {
    const updates: number[][] =
      await tab.evaluate(`indexedDB.databases().then(([{ name }]) => new Promise((resolve) => {
      indexedDB.open(name).onsuccess = ({ target: { result } }) => {
        result.transaction('updates').objectStore('updates').getAll().onsuccess = ({ target }) => {
          result.close()
          resolve(target.result.map((update) => [...update]))
        }
      }
    }))`)
    const doc = new Y.Doc()
    for (const update of updates) Y.applyUpdate(doc, Uint8Array.from(update))
    return doc.getXmlFragment('default').toString()
  }
  await tab.goto(fixture.url)
  await says('saved')
  await type('one')
  await saved('one')

  await server.stop()
  await says('offline')
  await type('two')
  await stored()
  await tab.reload()
  await expect.poll(() => tab.textContent('.tiptap')).toContain('two')
  await says('offline')
  await server.start()
  await saved('two')

  for (const units of [9, 14]) {
    // A link's address is as large as an image's, and takes no time to lay out.
    const link = `{ type: 'link', attrs: { href: 'https://example.com/' + 'x'.repeat(${units * unit}) } }`
    await tab.evaluate(`void ${editor}.commands.insertContent({ type: 'text', text: 'L', marks: [${link}] })`)
    await says('too-large')
    await tab.evaluate(`while (${editor}.getText().includes('L') && ${editor}.commands.undo());`)
    await type(`later${units}`)
    await saved(`later${units}`)
  }

  database.sql('DELETE FROM members')
  await says('denied')
  expect(await stored()).toBe('')
  database.sql(`INSERT INTO members VALUES (7, 'ann', 'editor')`)
  await says('saved')
  await type('back')
  await saved('back')
  expect(await stored()).toContain('one')

  // A denial that a later page gets erases the copy too, unless it has an unsaved edit.
  for (const edit of ['', 'unsent']) {
    await server.stop()
    await says('offline')
    await type(edit)
    const before = await stored()
    database.sql('DELETE FROM members')
    await tab.reload()
    await server.start()
    await says('denied')
    expect(await stored()).toBe(edit ? before : '')
    database.sql(`INSERT INTO members VALUES (7, 'ann', 'editor')`)
    await saved(edit)
  }

  // An edit outlasts the end of its user's session, and the next user does not see it.
  const signIn = (user: string) => tab.evaluate(`window.user = '${user}'; client.signIn()`)
  await server.stop()
  await says('offline')
  await type('kept')
  await signIn('nobody')
  await says('denied')
  await server.start()
  await signIn('bob')
  await expect.poll(() => tab.textContent('.tiptap')).toBe('')
  await signIn('ann')
  await expect.poll(() => tab.textContent('.tiptap')).toContain('kept')
  await saved('kept')

  await tab.evaluate('client.signOut()')
  await says('denied')
  await expect
    .poll(() => tab.evaluate('indexedDB.databases()'))
    .toMatchObject([{ name: expect.stringContaining('\nbob\n') }])
})
