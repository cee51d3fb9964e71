// What a device knows of its copies, with the guide's editor in Chromium.
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import * as Y from 'yjs'
import { launch } from './browser.js'
import { newDevice, storedCopies } from './device.js'
import { configuration, type Database, hocuspocus, KEY, startDatabase, yWebsocket } from './documents.js'
import { Fixture } from './fixture.js'
import { sign } from './jwt.js'
import { DemoServer } from './server.js'
import { documented } from './site.js'

const guide = (text: string) => documented('guides/documents.md', text)

/** The token outlasts the tests that move a page's clock. */
const FAR_FUTURE = Math.floor(Date.now() / 1000) + 100 * 86_400

let database: Database
let server: DemoServer
let fixture: Fixture
let browser: Browser

const configWith = (setting: string) =>
  configuration(database)
    .replace(/.*'small\..*\n/, '')
    .replace('visible: id IN', 'visible: team > 0 AND id IN')
    .replace('touch: edited_at', setting)

async function requireEditor(version: number): Promise<void> {
  writeFileSync(server.file('tidewire.yaml'), configWith(`min_editor_version: ${version}`))
  const headers = { authorization: `Bearer ${KEY}` }
  expect((await fetch(`${server.url}/v1/config/reload`, { method: 'POST', headers })).status).toBe(200)
}

beforeAll(async () => {
  database = await startDatabase('SQLite')
  database.sql('ALTER TABLE pages ADD team int DEFAULT 1; ALTER TABLE pages ADD created_at text')
  server = await DemoServer.start(configWith(''))
  // Only version 2 of the editor knows horizontal rules.
  const editor = guide('function mountEditor').replace('undoRedo:', 'horizontalRule: version === 2 && {}, undoRedo:')
  writeFileSync(server.file('editor.ts'), editor)
  writeFileSync(
    server.file('page.tsx'),
    `import React from 'react'
    import { createRoot } from 'react-dom/client'
    import { createClient } from 'tidewire'
    import * as yjs from 'tidewire/yjs'
    const [id, version] = location.search.slice(1).split(',').map(Number)
    const client = createClient({ url: '/v1/socket', token: '${sign({ sub: 'ann', exp: FAR_FUTURE })}', backoff: { minMs: 20, maxMs: 200 } })
    ${guide('function VersionedPage').replace('editorVersion: 2', 'editorVersion: version')}
    ${guide('function recover')}
    Object.assign(window, { client, version, recover, yjs })
    yjs.openDocument('page.' + id, { editorVersion: version }).subscribe(({ doc, provider, awareness, ...state }) => {
      Object.assign(window, { state, doc })
    })
    createRoot(document.querySelector('#root')).render(<VersionedPage id={id} />)`,
  )
  const nodePaths = ['../node_modules', 'node_modules'].map((folder) => fileURLToPath(new URL(folder, import.meta.url)))
  fixture = await Fixture.serve(server.url, server.file('page.tsx'), { nodePaths })
  browser = await launch()
})
afterAll(async () => {
  await browser?.close()
  fixture?.stop()
  await server?.stop()
})

const urlOf = (id: number, version = 0) => `${fixture.url}/?${id},${version}`
const has = (tab: Page, state: object) => expect.poll(() => tab.evaluate('window.state')).toMatchObject(state)
const shows = (tab: Page, text: string) => expect.poll(() => tab.textContent('.tiptap')).toBe(text)
const table = (id: number) => database.rebuild(id).getXmlFragment('default').toString()
const setRole = (id: number, role: string) => database.sql(`UPDATE members SET role = '${role}' WHERE page_id = ${id}`)

async function append(tab: Page, content: string): Promise<void> {
  await tab.waitForSelector('.tiptap[contenteditable=true]')
  await tab.evaluate(`document.querySelector('.tiptap').editor.chain().focus('end').insertContent('${content}').run()`)
  await storedCopies(tab)
}

/** Returns a device with a tab that has saved the text "one". */
async function begin() {
  const device = await newDevice(browser)
  onTestFinished(async () => {
    await device.context.close()
    expect(device.errors).toEqual([])
  })
  const id = database.page()
  const tab = await device.open(urlOf(id))
  await append(tab, 'one')
  await has(tab, { status: 'saved' })
  async function editOffline(): Promise<void> {
    await device.goOffline()
    await has(tab, { status: 'offline' })
    await append(tab, 'two')
  }
  return { device, id, tab, editOffline }
}

it('a tab says saved only with the edits of a closed one', async () => {
  const { device, id, tab, editOffline } = await begin()
  const other = await device.open(urlOf(id))
  await has(other, { status: 'saved' })
  await editOffline()
  await tab.close()
  await has(other, { unsaved: true })
  device.goOnline()
  await has(other, { status: 'saved', unsaved: false })
  expect(table(id)).toBe('<paragraph>onetwo</paragraph>')
  await shows(other, 'onetwo')
})

it('another page sends the edits of a closed document', async () => {
  const { device, id, tab, editOffline } = await begin()
  await editOffline()
  await tab.goto(urlOf(database.page()))
  await has(tab, { status: 'offline', loaded: false })
  expect(await tab.evaluate('yjs.saveDocuments({ timeoutMs: 0 })')).toEqual([`page.${id}`])
  device.goOnline()
  await expect.poll(() => table(id)).toBe('<paragraph>onetwo</paragraph>')
  expect(await tab.evaluate('yjs.saveDocuments({ timeoutMs: 60000 })')).toEqual([])
})

it('signing out keeps an unsaved copy, which is saved when its user returns', async () => {
  const { device, id, tab, editOffline } = await begin()
  await editOffline()
  expect(await tab.evaluate('client.signOut()')).toBe(1)
  device.goOnline()
  await tab.goto(urlOf(database.page()))
  expect(await tab.evaluate('yjs.signOut({ timeoutMs: 60000 })')).toBe(0)
  expect(table(id)).toBe('<paragraph>onetwo</paragraph>')
  await expect.poll(() => storedCopies(tab)).toEqual([])
})

it('signing out counts an unsaved copy, and deletes it if asked to', async () => {
  const { tab, editOffline } = await begin()
  await editOffline()
  expect(await tab.evaluate(`client.signOut({ documents: 'delete' })`)).toBe(1)
  await expect.poll(() => storedCopies(tab)).toEqual([])
  expect(await tab.evaluate('Object.keys(localStorage).join()')).not.toContain('page.')
})

it('a denial erases a copy that is not opened again, and outlasts an offline reload', async () => {
  const { device, id, tab } = await begin()
  await storedCopies(tab)
  await tab.close()
  database.sql(`DELETE FROM members WHERE page_id = ${id}`)
  const later = await device.open(urlOf(database.page()))
  await expect.poll(() => storedCopies(later)).toEqual(['', ''])
  await device.goOffline()
  await later.goto(urlOf(id))
  await has(later, { status: 'denied', editable: false })
})

it('an edit that may no longer be saved is marked, until it is discarded in any tab', async () => {
  const { device, id, tab, editOffline } = await begin()
  await editOffline()
  setRole(id, 'reader')
  device.goOnline()
  const other = await device.open(urlOf(id))
  for (const one of [tab, other]) await has(one, { status: 'read-only', unsaved: true, loaded: true })
  await other.evaluate(`yjs.discardDocument('page.${id}')`)
  for (const one of [tab, other]) {
    await has(one, { status: 'read-only', unsaved: false, durable: true })
    await shows(one, 'one')
  }
})

it('a document that is discarded just after it was closed leaves no copy', async () => {
  const { tab } = await begin()
  const copies = () => tab.evaluate(async () => (await indexedDB.databases()).map(({ name }) => name).join())
  await tab.evaluate(`void (window.closeDocument = yjs.openDocument('page.0').close)`)
  await expect.poll(copies).toContain('page.0')
  await tab.evaluate(`closeDocument(), yjs.discardDocument('page.0')`)
  await tab.waitForTimeout(300) // A closed document lingers for 100 ms, in which it could make a new copy.
  await expect.poll(copies).not.toContain('page.0')
})

it.each(['saved', 'unsaved'])('the %s copy of a deleted row is set aside when its key returns', async (copy) => {
  const { device, id, tab, editOffline } = await begin()
  const witness = hocuspocus(server.url, `page.${id}`, { user: 'bob' })
  await expect.poll(() => witness.provider.synced).toBe(true)
  await (copy === 'saved' ? device.goOffline() : editOffline())
  database.sql(`DELETE FROM pages WHERE id = ${id}; DELETE FROM members WHERE page_id = ${id} AND user_id = 'bob'`)
  // The feed of SQLite could otherwise join the two transactions.
  await expect.poll(() => witness.denials).not.toEqual([])
  database.sql(`INSERT INTO pages (id, edited_at) VALUES (${id}, '2030-01-01')`)
  device.goOnline()
  await hasAside(tab, copy === 'saved' ? 'one' : 'onetwo')
  await shows(tab, '')
  await append(tab, 'new')
  await has(tab, { status: 'saved' })
  await tab.reload()
  await has(tab, { status: 'saved' })
  expect(table(id)).toBe('<paragraph>new</paragraph>')
})

const replacing = (id: number, team: number, createdAt: string) =>
  `DELETE FROM page_updates WHERE page_id = ${id}; DELETE FROM pages WHERE id = ${id};
  INSERT INTO pages (id, team, created_at) VALUES (${id}, ${team}, '${createdAt}')`

it.each([
  ['replaced in another team', (id: number) => replacing(id, 2, '2020-01-01'), 'new'],
  ['replaced in its team', (id: number) => replacing(id, 1, '2021-01-01'), 'new'],
  ['restored without its edits', (id: number) => replacing(id, 1, '2020-01-01'), 'onenew'],
  ['moved', (id: number) => `UPDATE pages SET team = 2 WHERE id = ${id}`, 'onenew'],
])('open and closed copies know that a row was %s while no server ran', async (_, change, text) => {
  const { id, tab } = await begin()
  database.sql(`UPDATE pages SET created_at = '2020-01-01' WHERE id = ${id}`)
  await tab.reload()
  const second = await newDevice(browser)
  onTestFinished(() => second.context.close())
  const closed = await second.open(urlOf(id))
  for (const one of [tab, closed]) await has(one, { status: 'saved' })
  await storedCopies(closed)
  await closed.close()
  await server.stop()
  await has(tab, { status: 'offline' })
  database.sql(change(id))
  await server.start()
  const reopened = await second.open(urlOf(id))
  for (const one of [tab, reopened]) await has(one, { status: 'saved' })
  await append(reopened, 'new')
  await has(reopened, { status: 'saved' })
  expect(table(id)).toBe(`<paragraph>${text}</paragraph>`)
})

it.each([
  ['its last edit', 'NULL', 1],
  ['all edits', "'2020-01-01 10:11:12'", 0],
])('a copy returns what a restore has lost of a moved row: %s', async (_, createdAt, keptRows) => {
  const { id, tab } = await begin()
  const backup = [Y.mergeUpdates(database.rows(id))].slice(0, keptRows)
  database.sql(`UPDATE pages SET created_at = ${createdAt} WHERE id = ${id}`)
  await tab.reload()
  await has(tab, { status: 'saved' })
  database.sql(`UPDATE pages SET team = 2 WHERE id = ${id}`)
  await append(tab, 'two')
  await has(tab, { status: 'saved' })
  await server.stop()
  await has(tab, { status: 'offline' })
  database.sql(`DELETE FROM page_updates WHERE page_id = ${id}`)
  for (const update of backup) database.insert(id, update)
  await server.start()
  await has(tab, { status: 'saved' })
  expect(table(id)).toBe('<paragraph>onetwo</paragraph>')
})

/** Waits until the copies that are set aside have some texts. */
function hasAside(tab: Page, ...texts: string[]) {
  const read = async () => {
    const updates: number[][] = await tab.evaluate('(window.state?.setAside ?? []).map((update) => [...update])')
    return updates.map((update) => {
      const doc = new Y.Doc()
      Y.applyUpdate(doc, Uint8Array.from(update))
      return doc.getXmlFragment('default').toString()
    })
  }
  return expect.poll(read).toEqual(texts.map((text) => `<paragraph>${text}</paragraph>`))
}

async function whileStopped(tab: Page, change: () => unknown): Promise<void> {
  await server.stop()
  await has(tab, { status: 'offline' })
  await change()
  database.sql(`ALTER TABLE pages ADD extra_${database.page()} int`)
  await server.start()
}

const moveAndLose = (id: number) =>
  database.sql(`UPDATE pages SET team = team + 1 WHERE id = ${id}; DELETE FROM page_updates WHERE page_id = ${id}`)

it('a move and the loss of all history set each copy aside, and the page can bring it back', async () => {
  const { device, id, tab } = await begin()
  const other = await device.open(urlOf(id))
  await has(other, { status: 'saved' })
  await whileStopped(tab, () => moveAndLose(id))
  for (const one of [tab, other]) await has(one, { status: 'saved' })
  expect((await storedCopies(tab)).join()).toContain('one')
  await hasAside(other, 'one')
  await append(tab, 'new')
  await has(tab, { status: 'saved' })
  expect(table(id)).toBe('<paragraph>new</paragraph>')
  await expect.poll(() => other.textContent('.tiptap')).toMatch(/^new/)

  await whileStopped(tab, () => moveAndLose(id))
  await hasAside(tab, 'one', 'new')
  await device.goOffline()
  await tab.reload()
  await hasAside(tab, 'one', 'new')
  await tab.evaluate(`recover('page.${id}', window.doc, state.setAside.slice(0, 1))`)
  device.goOnline()
  await expect.poll(() => table(id)).toBe('<paragraph>one</paragraph>')
  for (const one of [tab, other]) await hasAside(one)
})

it('a move and a restore do not erase the last copy of an edit', async () => {
  const { id, tab } = await begin()
  const backup = Y.mergeUpdates(database.rows(id))
  await append(tab, 'two')
  await has(tab, { status: 'saved' })
  await whileStopped(tab, () => {
    moveAndLose(id)
    database.insert(id, backup)
  })
  await has(tab, { status: 'saved' })
  expect(table(id)).toBe('<paragraph>onetwo</paragraph>')
})

it('the only copy of a moved document is kept when its table gets a time of creation', async () => {
  const { id, tab } = await begin()
  onTestFinished(() => whileStopped(tab, () => database.sql('ALTER TABLE pages RENAME inserted_at TO unused')))
  await whileStopped(tab, () => {
    database.sql("ALTER TABLE pages ADD inserted_at text DEFAULT '2020-01-01'")
    moveAndLose(id)
  })
  await hasAside(tab, 'one')
})

it.each(['a denial', 'a denial while it is closed', 'signing out'])('a copy set aside goes with %s', async (end) => {
  const { id, tab } = await begin()
  await whileStopped(tab, () => moveAndLose(id))
  await hasAside(tab, 'one')
  if (end.includes('closed')) await tab.goto('about:blank')
  if (end === 'signing out') expect(await tab.evaluate('client.signOut()')).toBe(0)
  else database.sql(`DELETE FROM members WHERE page_id = ${id}`)
  if (end.includes('closed')) {
    await tab.clock.setSystemTime(Date.now() + 3_600_000)
    await tab.goto(urlOf(database.page()))
  }
  await hasAside(tab)
  await expect.poll(async () => (await storedCopies(tab)).join()).not.toContain('one')
})

it('unsaved edits that are set aside are counted, never sent, and outlast a denial', async () => {
  const { id, tab } = await begin()
  await whileStopped(tab, () => append(tab, 'two').then(() => moveAndLose(id)))
  await has(tab, { status: 'saved' })
  await tab.goto(urlOf(id, 2))
  await has(tab, { status: 'saved' })
  expect(await tab.evaluate('yjs.saveDocuments({ timeoutMs: 60000 })')).toEqual([`page.${id}`])
  expect(table(id)).toBe('')
  database.sql(`DELETE FROM members WHERE page_id = ${id}`)
  await has(tab, { status: 'denied' })
  await tab.reload()
  await hasAside(tab, 'onetwo')
})

it('a copy that loads after the document has opened is judged before it is sent', async () => {
  const { device, id, tab } = await begin()
  await storedCopies(tab)
  await tab.goto(urlOf(database.page()))
  await tab.evaluate(`indexedDB.databases().then((all) => new Promise((resolve) => {
    indexedDB.open(all.find(({ name }) => name.endsWith('page.${id}')).name).onsuccess = ({ target }) => {
      const store = target.result.transaction('updates', 'readwrite').objectStore('updates')
      const hold = () => window.released || (store.count().onsuccess = hold)
      hold()
      resolve()
    }
  }))`)
  await whileStopped(tab, () => moveAndLose(id))
  const slow = await device.open(urlOf(id))
  await has(slow, { status: 'saved', durable: false })
  await tab.evaluate('window.released = true')
  await has(slow, { status: 'saved', durable: true })
  expect(table(id)).toBe('')
  await hasAside(slow, 'one')
})

it('a document without a stored copy is set aside in memory', async () => {
  const { id, tab } = await begin()
  await tab.addInitScript(`Object.defineProperty(window, 'indexedDB', { value: undefined })`)
  await tab.reload()
  await has(tab, { status: 'saved', durable: false })
  await whileStopped(tab, () => moveAndLose(id))
  await hasAside(tab, 'one')
  await has(tab, { status: 'saved' })
  expect(table(id)).toBe('')
  await tab.evaluate(`yjs.discardDocument('page.${id}')`)
  await hasAside(tab)
})

it.each([
  ['one', 'before'],
  ['onetwo', 'before'],
  ['one', 'after'],
])('a copy that shares only the template "%s" from %s its first connection is set aside', async (text, when) => {
  onTestFinished(() => requireEditor(0))
  const { id: source, tab } = await begin()
  await tab.reload()
  if (text === 'onetwo') await append(tab, 'two')
  await has(tab, { status: 'saved' })
  const template = Y.mergeUpdates(database.rows(source))
  const id = database.page()
  if (when === 'before') database.insert(id, template)
  await tab.goto(urlOf(id))
  await has(tab, { status: 'saved' })
  if (when === 'after') database.insert(id, template)
  await shows(tab, text)
  await append(tab, 'secret')
  await has(tab, { status: 'saved' })
  await whileStopped(tab, () => {
    database.sql(replacing(id, 2, ''))
    database.insert(id, template)
    // The server then takes the row for a moved one, so that only the device can notice the reuse.
    writeFileSync(server.file('tidewire.yaml'), configWith('').replace('&row', '&row\n      never_reused: true'))
  })
  await has(tab, { status: 'saved' })
  expect(table(id)).toBe(`<paragraph>${text}</paragraph>`)
  await shows(tab, text)
  await hasAside(tab, `${text}secret`)
  await tab.evaluate(`yjs.discardDocument('page.${id}')`)
  await hasAside(tab)
  await has(tab, { status: 'saved' })
})

it('a copy stays out of a row that replaces its own while the pattern is edited', async () => {
  onTestFinished(() => requireEditor(0))
  const { id, tab } = await begin()
  await whileStopped(tab, () => {
    database.sql(replacing(id, 2, ''))
    const edited = configWith('accept: DOCUMENT_SHARED').replace('page.{id}', 'pag{rest}.{id}')
    writeFileSync(server.file('tidewire.yaml'), edited)
  })
  await has(tab, { status: 'saved' })
  expect(table(id)).toBe('')
  await hasAside(tab, 'one')
})

it.each([
  ['stays out of a new row', (id: number) => database.sql(replacing(id, 2, '')), ''],
  ['is sent to its own row', () => {}, '<paragraph>onetwo</paragraph>'],
])('a copy with marks from a lost secret %s', async (_, change, stored) => {
  const { id, tab } = await begin()
  await whileStopped(tab, async () => {
    await append(tab, 'two')
    change(id)
    database.sql("UPDATE _tidewire_secret SET secret = secret || 'x'")
  })
  await has(tab, { status: 'saved' })
  expect(table(id)).toBe(stored)
})

it('the edits of a copy that was never connected stay out of a new row with its key', async () => {
  const { device, tab } = await begin()
  const id = database.page()
  await device.goOffline()
  await tab.goto(urlOf(id))
  await append(tab, 'secret')
  await tab.reload()
  database.sql(replacing(id, 2, '2021-01-01'))
  device.goOnline()
  await hasAside(tab, 'secret')
  await has(tab, { status: 'saved' })
  expect(table(id)).toBe('')
})

it('an open tab keeps the last copy through an undo with a new time of creation', async () => {
  const { id, tab } = await begin()
  database.sql(`DELETE FROM page_updates WHERE page_id = ${id}; DELETE FROM pages WHERE id = ${id}`)
  await has(tab, { status: 'denied' })
  database.sql(`INSERT INTO pages (id, created_at) VALUES (${id}, '2030-01-01 10:11:12')`)
  await hasAside(tab, 'one')
  await has(tab, { status: 'saved' })
  await tab.reload()
  await hasAside(tab, 'one')
})

it('an older editor gets no newer content, and its edits arrive after the reload', async () => {
  onTestFinished(() => requireEditor(0))
  const { device, id, tab, editOffline } = await begin()
  await editOffline()
  const second = await newDevice(browser)
  const old = await second.open(urlOf(id, 1))
  await has(old, { status: 'saved' })
  await requireEditor(2)
  await old.getByRole('button', { name: 'Reload to keep editing' }).waitFor()
  const current = await second.open(urlOf(id, 2))
  await has(current, { status: 'saved' })
  await append(current, '<hr><p>below</p>')
  await has(current, { status: 'saved' })
  await old.reload()
  await has(old, { status: 'offline', outdated: true, editable: false })
  await shows(old, 'one')
  const plain = yWebsocket(server.url, `page.${id}`, { user: 'bob' })
  await expect.poll(() => plain.closes).toEqual([4422])
  const named = yWebsocket(server.url, `page.${id}?editor_version=2`, { user: 'bob' })
  await expect.poll(() => named.provider.synced).toBe(true)
  const unnamed = hocuspocus(server.url, `page.${id}`, { user: 'bob' })
  unnamed.doc.getXmlFragment('default').insert(0, [new Y.XmlElement('old')])
  await expect.poll(() => unnamed.denials).not.toEqual([])
  expect(unnamed.doc.getXmlFragment('default').toString()).toBe('<old></old>')

  device.goOnline()
  await has(tab, { outdated: true, unsaved: true })
  await device.goOffline()
  await tab.goto(urlOf(id, 2))
  await shows(tab, 'onetwo')
  device.goOnline()
  expect(await tab.evaluate('yjs.saveDocuments({ timeoutMs: 60000 })')).toEqual([])
  expect(table(id)).toBe('<paragraph>onetwo</paragraph><horizontalrule></horizontalrule><paragraph>below</paragraph>')
})

it("what a reader's older editor has deleted by itself is kept unsent", async () => {
  onTestFinished(() => requireEditor(0))
  const { id, tab } = await begin()
  await tab.goto(urlOf(id, 2))
  await append(tab, '<hr><p>below</p>')
  await has(tab, { status: 'saved' })
  setRole(id, 'reader')
  const reader = await (await newDevice(browser)).open(urlOf(id))
  await has(reader, { status: 'read-only', loaded: true })
  await shows(reader, 'onebelow')
  await expect.poll(async () => (await storedCopies(reader)).join()).not.toContain('horizontalrule')
  await requireEditor(2)
  setRole(id, 'editor')
  await reader.goto(urlOf(id, 2))
  await has(reader, { status: 'saved' })
  expect(await reader.evaluate('yjs.saveDocuments({ timeoutMs: 60000 })')).toEqual([`page.${id}`])
  expect(table(id)).toContain('horizontalrule')
})

const DAY_MS = 86_400_000
const setDay = (tab: Page, day: number) => tab.clock.setSystemTime(Date.now() + day * DAY_MS)
const contentOf = (tab: Page) => tab.evaluate(`doc.getXmlFragment('default').toString()`)

/** Loads a page some days from now. */
async function visit(tab: Page, day: number, url = tab.url()): Promise<void> {
  await storedCopies(tab)
  await tab.goto('about:blank')
  await setDay(tab, day)
  await tab.goto(url)
  await has(tab, { durable: true })
}

/** The keys of the times at which the server has confirmed access. */
const DATES = `Object.keys(localStorage).filter((key) => key.includes('confirmed'))`
const confirmedSince = (tab: Page, day: number) =>
  tab.evaluate(`${DATES}.filter((key) => localStorage[key] > ${Date.now() + (day - 0.5) * DAY_MS}).length`)

it('a copy is withheld after 30 days, and returns with all edits when access is confirmed', async () => {
  const { device, id, tab, editOffline } = await begin()
  const warnings: string[] = []
  tab.on('console', (message) => warnings.push(message.text()))
  await editOffline()
  await visit(tab, 29)
  await shows(tab, 'onetwo')
  await visit(tab, 31)
  expect(await contentOf(tab)).toBe('')
  await has(tab, { status: 'offline', loaded: false, unsaved: true })
  await expect.poll(() => warnings.join()).toMatch(/30 days.*persist: true/)
  await append(tab, 'three')
  await visit(tab, 32)
  await shows(tab, 'three')
  await tab.evaluate('void (window.first = doc)')
  device.goOnline()
  await has(tab, { status: 'saved', loaded: true, unsaved: false })
  expect(await tab.evaluate('first === doc')).toBe(true)
  for (const text of ['onetwo', 'three']) expect(table(id)).toContain(text)
  await append(tab, 'four')
  await has(tab, { status: 'saved' })
  await device.goOffline()
  await visit(tab, 61)
  expect(await contentOf(tab)).toBe(table(id))
  await visit(tab, 63)
  expect(await contentOf(tab)).toBe('')
})

it("a reader's copy is withheld from a newer editor too, and returns as a saved one", async () => {
  const { device, id, tab } = await begin()
  setRole(id, 'reader')
  await has(tab, { status: 'read-only' })
  await device.goOffline()
  await visit(tab, 31, urlOf(id, 2))
  expect(await contentOf(tab)).toBe('')
  device.goOnline()
  await has(tab, { status: 'read-only', unsaved: false })
  await shows(tab, 'one')
})

it('a denied copy is withheld, and its edits are sent when access returns', async () => {
  const { device, id, tab, editOffline } = await begin()
  await editOffline()
  database.sql(`DELETE FROM members WHERE page_id = ${id}`)
  device.goOnline()
  await has(tab, { status: 'denied' })
  await visit(tab, 31)
  expect(await contentOf(tab)).toBe('')
  database.sql(`INSERT INTO members VALUES (${id}, 'ann', 'editor')`)
  await has(tab, { status: 'saved' })
  expect(table(id)).toBe('<paragraph>onetwo</paragraph>')
})

it('a withheld copy is judged before it is sent, and is withheld again when set aside', async () => {
  const { device, id, tab } = await begin()
  await whileStopped(tab, () => visit(tab, 31).then(() => moveAndLose(id)))
  await hasAside(tab, 'one')
  await has(tab, { status: 'saved' })
  expect(table(id)).toBe('')
  await device.goOffline()
  let hasWarned = false
  tab.on('console', (message) => {
    hasWarned ||= message.text().includes('set-aside copy')
  })
  await visit(tab, 62)
  await expect.poll(async () => hasWarned || (await tab.evaluate('state.setAside.length > 0'))).toBe(true)
  expect(await tab.evaluate('state.setAside.length')).toBe(0)
  device.goOnline()
  await hasAside(tab, 'one')
})

it('nothing is withheld under persist: true, or of a copy that was never connected', async () => {
  const { device, id, tab } = await begin()
  await device.goOffline()
  await tab.goto(urlOf(database.page()))
  await append(tab, 'own')
  await visit(tab, 400)
  await shows(tab, 'own')
  await tab.evaluate(`void (window.kept = yjs.openDocument('page.${id}', { persist: true }))`)
  await expect.poll(() => tab.evaluate(`kept.getSnapshot().doc?.getXmlFragment('default').toString()`)).toBe(table(id))
})

it('a copy without a date is withheld 30 days after it is first seen', async () => {
  const { device, tab } = await begin()
  await device.goOffline()
  await has(tab, { status: 'offline' })
  await tab.evaluate(`${DATES}.forEach((key) => localStorage.removeItem(key))`)
  await visit(tab, 100)
  await shows(tab, 'one')
  await visit(tab, 131)
  expect(await contentOf(tab)).toBe('')
})

it('nothing is withheld from a device that stays connected, however many copies it has', async () => {
  const { device, id, tab } = await begin()
  const template = Y.mergeUpdates(database.rows(id))
  const closed = Array.from({ length: 22 }, () => database.page())
  for (const page of closed) database.insert(page, template)
  await tab.evaluate(`void (window.all = [${closed}].map((id) => yjs.openDocument('page.' + id)))`)
  await expect.poll(() => tab.evaluate(`all.every((one) => one.getSnapshot().status === 'saved')`)).toBe(true)
  // The test runs the hourly timer by itself, since moving all timers would end the connection.
  await tab.addInitScript(`{
    const set = setTimeout
    window.setTimeout = (run, ms, ...rest) => (ms === 3600000 && (window.hourly = run), set(run, ms, ...rest))
    const now = Date.now
    Date.now = () => now() + (window.ahead ?? 0)
  }`)
  await tab.reload()
  await has(tab, { status: 'saved' })
  await tab.evaluate('yjs.saveDocuments({ timeoutMs: 60000 })')
  await tab.evaluate(`window.ahead = ${20 * DAY_MS}; hourly()`)
  await expect.poll(() => confirmedSince(tab, 20)).toBe(closed.length + 1)
  await device.goOffline()
  for (const page of [id, ...closed.slice(-1)]) {
    await visit(tab, 45, urlOf(page))
    await shows(tab, 'one')
  }
})
