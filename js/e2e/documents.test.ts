// Both published providers against the binary.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { HocuspocusProvider } from '@hocuspocus/provider'
import { afterAll, beforeAll, describe, expect, inject, it, onTestFinished } from 'vitest'
import * as Y from 'yjs'
import { createBackend, toNodeHandler } from '../src/server/index.js'
import { LONG } from '../test/support/settings.js'
import { launch, screenshot, screenshotFolder } from './browser.js'
import { configuration, type Database, hocuspocus, KEY, startDatabase, textOf, yWebsocket } from './documents.js'
import { sign } from './jwt.js'
import { DemoServer, until } from './server.js'

const stored = (client: { provider: HocuspocusProvider }) =>
  until('the acknowledgement', () => client.provider.synced && !client.provider.hasUnsyncedChanges)
const shows = (client: { doc: Y.Doc }, text: string) => expect.poll(() => textOf(client.doc)).toBe(text)
const backend = (server: DemoServer, method: string, path: string) =>
  fetch(`${server.url}/v1/${path}`, { method, headers: { Authorization: `Bearer ${KEY}` } })

function updateOf(text: string): Uint8Array {
  const doc = new Y.Doc()
  doc.getText('text').insert(0, text)
  return Y.encodeStateAsUpdate(doc)
}

async function startServer(config: string): Promise<DemoServer> {
  const server = await DemoServer.start(config)
  onTestFinished(() => server.stop())
  return server
}

describe.each(['SQLite', 'PostgreSQL'] as const)('on %s', (engine) => {
  let database: Database
  let server: DemoServer
  const everywhere = it.runIf(LONG || engine === 'SQLite')

  beforeAll(async () => {
    database = await startDatabase(engine)
    server = await DemoServer.start(configuration(database))
  })
  afterAll(async () => {
    await server?.stop()
    await database?.stop()
  })

  async function open(pattern = 'page') {
    const page = database.page()
    const name = `${pattern}.${page}`
    const ann = hocuspocus(server.url, name, { user: 'ann' })
    const bob = yWebsocket(server.url, name, { user: 'bob' })
    await stored(ann)
    await until('the second provider', () => bob.provider.synced)
    return { page, name, ann, bob }
  }

  it('both providers and a backend edit one document', async () => {
    const { page, name, ann, bob } = await open()
    ann.text.insert(0, 'one')
    await stored(ann)
    expect(textOf(database.rebuild(page))).toBe('one')
    await shows(bob, 'one')
    bob.text.insert(3, ' 😀')
    await shows(ann, 'one 😀')

    const seed = database.rebuild(page)
    const before = Y.encodeStateVector(seed)
    seed.getText('text').insert(0, 'SQL ')
    database.insert(page, new Uint8Array([9, 9, 9]))
    database.insert(page, Y.encodeStateAsUpdate(seed, before))
    for (const client of [ann, bob, hocuspocus(server.url, name, { user: 'eve' })]) await shows(client, 'SQL one 😀')
    expect([ann.closes, bob.closes]).toEqual([[], []])
    if (LONG)
      await expect
        .poll(() => database.sql(`SELECT id FROM pages WHERE id = ${page} AND edited_at IS NOT NULL`), {
          interval: 500,
        })
        .toHaveLength(1)
  })

  it('compacts when the last editor leaves, and keeps a row that is no update', async () => {
    const { page, ann, bob } = await open()
    database.insert(page, new Uint8Array([9, 9, 9]))
    ann.text.insert(0, 'a secret')
    await stored(ann)
    ann.text.delete(1, 7)
    await shows(bob, 'a')
    await stored(ann)
    bob.text.insert(1, 'b')
    bob.provider.disconnect()
    ann.websocketProvider.disconnect()
    await expect.poll(() => database.rows(page).length).toBe(2)
    const merged = database.rows(page).find((row) => row.length > 3) as Uint8Array
    expect(Buffer.from(merged).includes('secret')).toBe(false)
    const doc = new Y.Doc()
    Y.applyUpdate(doc, merged)
    expect(textOf(doc)).toBe('ab')
  })

  it('follows the row guard while a document is open', async () => {
    const { page, name, ann, bob } = await open()
    const eve = hocuspocus(server.url, name, { user: 'eve' })
    const stranger = hocuspocus(server.url, name, { user: 'mallory' })
    await stored(eve)
    expect(eve.provider.authorizedScope).toBe('readonly')
    eve.text.insert(0, 'eve')

    // An edit that follows the demotion is rejected, even if the feed has not delivered it yet.
    database.sql(`UPDATE members SET role = 'reader' WHERE page_id = ${page} AND user_id = 'ann'`)
    ann.text.insert(0, 'ann')
    await expect.poll(() => ann.provider.authorizedScope).toBe('readonly')
    bob.text.insert(0, 'bob')
    await expect.poll(() => textOf(ann.doc)).toContain('bob')
    expect(textOf(database.rebuild(page))).toBe('bob')
    expect([ann.provider.hasUnsyncedChanges, eve.provider.hasUnsyncedChanges]).toEqual([true, true])

    database.sql(`UPDATE members SET role = 'editor' WHERE page_id = ${page} AND user_id = 'ann'`)
    await stored(ann)
    await shows(bob, textOf(ann.doc))
    expect(ann.closes).toEqual([4205])

    database.sql(`DELETE FROM members WHERE page_id = ${page} AND user_id IN ('bob', 'eve')`)
    ann.text.insert(0, 'secret')
    await stored(ann)
    await expect.poll(() => [bob.closes, eve.denials.length, stranger.denials.length]).toEqual([[4403], 1, 1])
    for (const client of [bob, eve, stranger]) expect(textOf(client.doc)).not.toContain('secret')
    expect(textOf(stranger.doc)).toBe('')

    database.sql(`INSERT INTO members VALUES (${page}, 'eve', 'reader')`)
    await expect.poll(() => textOf(eve.doc)).toContain('secret')
    expect(eve.closes).toEqual([4205])

    database.sql(`DELETE FROM pages WHERE id = ${page}`)
    await expect.poll(() => ann.denials).toHaveLength(1)
  })

  it.runIf(engine === 'PostgreSQL')('goes on with other documents while the row of one is locked', async () => {
    const [locked, free] = [await open(), await open()]
    const lock = spawn('psql', ['-XqAt', database.url])
    onTestFinished(() => void lock.stdin.end())
    lock.stdin.write(`BEGIN; SELECT id FROM pages WHERE id = ${locked.page} FOR UPDATE;\n`)
    await once(lock.stdout, 'data')
    for (const letter of 'ab') {
      for (const { ann } of [locked, free]) ann.text.insert(0, letter)
      await stored(free.ann)
    }
    expect([free.ann.closes, locked.ann.provider.hasUnsyncedChanges]).toEqual([[], true])
    lock.stdin.end()
    await shows(locked.bob, 'ba')
  })

  it('has the editors send again what the table has lost', async () => {
    const { page, ann } = await open()
    ann.text.insert(0, 'kept')
    await stored(ann)
    database.sql(`DELETE FROM page_updates WHERE page_id = ${page}`)
    await expect.poll(() => textOf(database.rebuild(page))).toBe('kept')
  })

  everywhere('shares cursors, and lets nobody forge or remove those of another', async () => {
    const { name, ann, bob } = await open()
    ann.provider.setAwarenessField('name', 'Ann')
    const seenBy = (client: typeof bob) => client.provider.awareness.getStates().get(ann.doc.clientID)
    await expect.poll(() => seenBy(bob)).toEqual({ name: 'Ann' })
    const eve = yWebsocket(server.url, name, { user: 'eve' })
    await expect.poll(() => seenBy(eve)).toEqual({ name: 'Ann' })

    // y-websocket sends whatever changes in its awareness.
    const { awareness } = eve.provider
    for (const state of [{ name: 'forged' }, undefined]) {
      awareness.meta.set(ann.doc.clientID, { clock: 1000, lastUpdated: Date.now() })
      if (state) awareness.states.set(ann.doc.clientID, state)
      else awareness.states.delete(ann.doc.clientID)
      awareness.emit('update', [{ added: [], updated: [ann.doc.clientID], removed: [] }, 'test'])
      awareness.setLocalState({ after: state ?? null })
      await expect
        .poll(() => bob.provider.awareness.getStates().get(eve.doc.clientID))
        .toEqual({ after: state ?? null })
      expect(seenBy(bob)).toEqual({ name: 'Ann' })
    }
    ann.websocketProvider.disconnect()
    await expect.poll(() => seenBy(bob)).toBeUndefined()
  })

  everywhere('rejects invalid and oversized updates, and stores only deletions in a full document', async () => {
    const { page, name, ann, bob } = await open('small')
    bob.provider.ws?.send(new Uint8Array([0, 2, 3, 1, 1, 5]))
    await expect.poll(() => bob.closes).toEqual([4400])
    if (LONG) {
      const paster = yWebsocket(server.url, name, { user: 'bob' })
      paster.text.insert(0, 'x'.repeat(33 << 20))
      await expect.poll(() => paster.closes).toEqual([4413])
    }
    expect(database.rows(page)).toEqual([])

    const reader = yWebsocket(server.url, name, { user: 'eve' })
    const notices: unknown[] = []
    ann.provider.on('stateless', ({ payload }: { payload: string }) => notices.push(JSON.parse(payload)))
    ann.text.insert(0, 'a'.repeat(1500))
    await shows(reader, 'a'.repeat(1500))
    ann.text.insert(1500, 'b'.repeat(1000))
    await expect.poll(() => notices[0]).toEqual({ type: 'too-large', maxBytes: 2048 })
    await expect.poll(() => ann.provider.authorizedScope).toBe('readonly')
    expect(textOf(database.rebuild(page))).toBe('a'.repeat(1500))
    ann.text.delete(0, 1400)
    await shows(reader, 'a'.repeat(100) + 'b'.repeat(1000))
    await stored(ann)

    // Deleting a paste that was rejected lets the later edits through.
    notices.length = 0
    ann.text.insert(1100, 'c'.repeat(5000))
    await expect.poll(() => notices).toHaveLength(1)
    ann.text.delete(1100, 5000)
    ann.text.insert(1100, '.')
    await shows(reader, `${'a'.repeat(100)}${'b'.repeat(1000)}.`)
    await stored(ann)
  })

  everywhere('carries several documents on one socket', async () => {
    const { name, ann, bob } = await open()
    const other = database.page()
    database.insert(other, updateOf('other'))
    const { websocketProvider } = ann
    const [second, again] = [`page.${other}`, name].map((name) => {
      const provider = new HocuspocusProvider({
        websocketProvider,
        name,
        token: sign({ sub: 'ann' }),
        sessionAwareness: true,
      })
      provider.attach()
      return provider
    }) as [HocuspocusProvider, HocuspocusProvider]
    await shows({ doc: second.document }, 'other')
    second.destroy()
    bob.text.insert(0, 'first')
    await shows({ doc: again.document }, 'first')
    again.destroy()
    await shows(ann, 'first')
    expect(ann.closes).toEqual([])
  })

  it.runIf(LONG)('renews the token of Hocuspocus, and closes y-websocket when its token expires', async () => {
    const name = `page.${database.page()}`
    let tokens = 0
    const token = (sub: string, seconds: number) => sign({ sub, exp: Math.floor(Date.now() / 1000) + seconds })
    const ann = hocuspocus(server.url, name, { token: () => token('ann', ++tokens > 1 ? 3600 : 6) })
    const bob = yWebsocket(server.url, name, { token: () => token('bob', 6) })
    const login = { token: () => 'wrong' }
    const wrong = [hocuspocus(server.url, name, login), yWebsocket(server.url, name, login)] as const
    await expect.poll(() => bob.closes, { timeout: 90_000 }).toEqual([4401])
    ann.text.insert(0, 'still here')
    await stored(ann)
    expect([tokens, ann.closes, wrong[1].closes]).toEqual([2, [], [4401]])
    expect(wrong[0].denials).toHaveLength(1)
  })

  everywhere('lists open documents in the console, and counts them', async () => {
    const { name, ann } = await open()
    ann.text.insert(0, 'x'.repeat(3000))
    await stored(ann)
    const browser = await launch()
    onTestFinished(() => browser.close())
    const tab = await browser.newPage()
    await tab.goto(`${server.url}/console/`)
    await tab.getByLabel('API key').fill(KEY)
    await tab.keyboard.press('Enter')
    await tab.getByText('DOCUMENT_SHARED').waitFor()
    await tab.getByRole('link', { name: /DOCUMENT_SHARED/ }).click()
    await expect
      .poll(() => tab.innerText('main'))
      .toMatch(new RegExp(`${name}\\s+2.9 KiB of 8 MiB\\s+2\\s+0\\s+ann, bob`))
    for (const width of process.env.TIDEWIRE_SCREENSHOTS ? [1280, 390] : []) {
      await tab.setViewportSize({ width, height: 400 })
      await screenshot(tab, { path: `${screenshotFolder('documents')}/documents-${width}.png` })
    }
    const metrics = await (await fetch(`${server.url}/metrics`, { headers: { Authorization: `Bearer ${KEY}` } })).text()
    expect(metrics).toMatch(/^tidewire_document_commits_total [1-9]/m)
  })

  it('doctor prints a table that it then accepts', { timeout: 300_000 }, () => {
    const file = server.file('doctor.yaml')
    const onePattern = configuration(database).replace(/.*'small\..*\n/, '')
    writeFileSync(
      file,
      onePattern.replace('page_updates', 'drafts').replace('&row\n', '&row\n      never_reused: true\n'),
    )
    const doctor = () => spawnSync(inject('binary'), ['doctor', '-c', file], { encoding: 'utf8' }).stdout
    const [, ddl = ''] = /needs a table like this:\n(.*?CREATE INDEX[^\n]*)/s.exec(doctor()) ?? []
    const [table = '', index = ''] = ddl.split(/(?=CREATE INDEX)/)
    database.sql(table)
    expect(doctor()).toContain(`fix: ${index}`)
    database.sql(index)
    if (database.url.startsWith('sqlite:')) {
      database.sql(/fix: (CREATE TRIGGER.*)/.exec(doctor())?.[1] ?? '')
      const page = database.page()
      const left =
        database.sql(`PRAGMA foreign_keys = OFF; INSERT INTO drafts (page_id, data) VALUES (${page}, x'0000');
        DELETE FROM pages WHERE id = ${page}; SELECT count(*) FROM drafts`)
      expect(left).toEqual(['0'])
    }
    const report = doctor()
    expect(report).toMatch(/ok +documents\[0\] "page.{id}": table \w*\.?drafts/)
    expect(report).not.toMatch(/(FAIL|warn) +.*documents\[/)
  })

  it.runIf(engine === 'PostgreSQL')('obeys both kinds of row-level security', { timeout: 300_000 }, async () => {
    const policies = {
      translated: 'EXISTS (SELECT 1 FROM members WHERE page_id = translated.id AND user_id = me())',
      evaluated: 'is_member(id)',
    }
    const tables = Object.keys(policies)
    const ddl = Object.entries(policies).map(
      ([table, policy]) => `CREATE TABLE ${table} (id bigserial PRIMARY KEY); GRANT SELECT ON ${table} TO authenticated;
      CREATE TABLE ${table}_updates (id bigserial PRIMARY KEY, page_id bigint REFERENCES ${table}, data bytea);
      ALTER TABLE ${table} ENABLE ROW LEVEL SECURITY; CREATE POLICY members ON ${table} FOR SELECT USING (${policy});`,
    )
    database.sql(`CREATE ROLE anon; CREATE ROLE authenticated; GRANT SELECT ON members TO authenticated;
      CREATE FUNCTION me() RETURNS text LANGUAGE sql STABLE RETURN current_setting('request.jwt.claims', true)::jsonb ->> 'sub';
      CREATE FUNCTION is_member(page bigint) RETURNS boolean LANGUAGE sql STABLE
        RETURN (SELECT count(*) * 2 FROM members WHERE page_id = page AND user_id = me() GROUP BY user_id) > 1;
      ${ddl.join('\n')}`)
    const entities = tables.map((table) => `  - {name: ${table}, from: ${table}, row_security: true}\n`)
    const documents = tables.map(
      (table) =>
        `  - {pattern: '${table}.{id}', guard: authenticated, row: {entity: ${table}, write: 'TRUE'}, updates: ${table}_updates}\n`,
    )
    const secured = await startServer(
      configuration(database).replace('documents:\n', `${entities.join('')}documents:\n${documents.join('')}`),
    )
    for (const table of tables) {
      const page = database.page()
      database.sql(`INSERT INTO ${table} VALUES (${page})`)
      const open = (user: string) => hocuspocus(secured.url, `${table}.${page}`, { user })
      const [ann, bob, stranger] = [open('ann'), open('bob'), open('mallory')]
      stranger.text.insert(0, 'stranger')
      ann.text.insert(0, 'ann')
      await shows(bob, 'ann')
      database.sql(`DELETE FROM members WHERE page_id = ${page} AND user_id = 'bob'`)
      bob.text.insert(0, 'bob')
      ann.text.insert(3, ' secret')
      await stored(ann)
      await expect.poll(() => [bob.denials.length, stranger.denials.length]).toEqual([1, 1])
      const saved = database.rebuild(page, `${table}_updates`)
      expect([textOf(saved), textOf(bob.doc)], table).toEqual(['ann secret', 'bobann'])
    }
  })

  everywhere('applies a reload to open documents', async () => {
    const { ann, bob } = await open()
    const file = server.file('tidewire.yaml')
    const original = readFileSync(file, 'utf8')
    const reload = async (text: string) => {
      writeFileSync(file, text)
      return (await backend(server, 'POST', 'config/reload')).ok
    }
    expect(await reload(original.replace('touch: edited_at', 'touch: missing'))).toBe(false)
    expect(await reload(original.replace('guard: authenticated', `guard: actor.id == 'ann'`))).toBe(true)
    await expect.poll(() => bob.closes).toEqual([4403])
    ann.text.insert(0, 'after')
    await stored(ann)
    expect(ann.closes).toEqual([])
    expect(await reload(original)).toBe(true)
  })
})

it('takes cookie sessions, and asks the backend', async () => {
  const database = await startDatabase('SQLite')
  const secret = 'secret-of-the-backend-0123456789abc'
  const handler = createBackend({ secret }).handler({
    connect: ({ headers }) => ({ id: headers.get('cookie')?.replace('session=', '') ?? '' }),
    document: ({ actor }) => (actor.id === 'ann' ? { allow: ['subscribe', 'publish'] } : true),
  })
  const app = createServer(toNodeHandler(handler))
  await once(app.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void app.close())
  const url = `http://127.0.0.1:${(app.address() as AddressInfo).port}/tidewire`
  const config = configuration(database, `app: {url: '${url}', secret: ${secret}, ask: [connect]}`)
  const server = await startServer(config.replace('guard: authenticated', 'guard: app'))
  const name = `page.${database.page()}`
  const ann = hocuspocus(server.url, name, { cookie: 'session=ann' })
  const bob = hocuspocus(server.url, name, { cookie: 'session=bob' })
  ann.text.insert(0, 'by cookie')
  await shows(yWebsocket(server.url, name, { cookie: 'session=eve' }), 'by cookie')
  await expect.poll(() => bob.provider.authorizedScope).toBe('readonly')
})
