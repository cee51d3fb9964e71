// The server keeps the copies of a deleted document out of the row that has its key now.
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import * as Y from 'yjs'
import { createClient, type WebSocketLike } from '../src/index.js'
import { openDocument } from '../src/integrations/yjs/index.js'
import { launch } from './browser.js'
import {
  append,
  type Connect,
  type Connection,
  expectRefusalIn,
  hocuspocusAt,
  load,
  open,
  REASON,
  reloaded,
  template,
  token,
  yWebsocketAt,
} from './copies.js'
import { type Database, KEY, startDatabase, textOf } from './documents.js'
import { Fixture } from './fixture.js'
import type { Page } from './fixtures/tiptap.js'
import { SECRET } from './jwt.js'
import { DemoServer } from './server.js'

declare const page: Page

const headers = { Authorization: `Bearer ${KEY}` }
let database: Database
let server: DemoServer

beforeAll(async () => {
  database = await startDatabase('SQLite')
  database.sql('ALTER TABLE pages ADD COLUMN team integer NOT NULL DEFAULT 1')
  server = await DemoServer.start(`
database: ${database.url}
auth: {jwt: {secret: ${SECRET}}}
backend_keys: [{name: ops, key: ${KEY}, role: admin}]
entities: [{name: page, from: pages, visible: team > 0}]
documents: [{pattern: 'page.{id}', guard: authenticated, row: {entity: page, write: team > 0}, updates: page_updates}]
streams: {objects: memory}`)
})
afterAll(() => server?.stop())

const stored = (id: number) => expect.poll(() => textOf(database.rebuild(id)))
const hocuspocus: Connect = (id, doc) => hocuspocusAt(server, id, doc)
const yWebsocket: Connect = (id, doc) => yWebsocketAt(server, id, doc)
const expectRefusal = (id: number, connection: Connection) => expectRefusalIn(database, id, connection)
const reuse = (id: number, team = 2) =>
  database.sql(`DELETE FROM pages WHERE id = ${id}; INSERT INTO pages (id, team) VALUES (${id}, ${team})`)

/** Returns a reused key, and a disconnected tab that has the document of the deleted row. */
async function reusedPage(connect = hocuspocus, seed?: Uint8Array) {
  const id = database.page()
  if (seed) database.insert(id, seed)
  const old = await open(connect, id)
  append(old.doc, 'secret')
  await stored(id).toContain('secret')
  await old.disconnect()
  reuse(id)
  // Rows that are inserted before the server has seen the reuse could be leftovers.
  await (await open(connect, id)).disconnect()
  return { id, old }
}

describe.each(Object.entries({ hocuspocus, yWebsocket }))('%s', (_, connect) => {
  it('an old tab is refused, also after a restart, until the document is adopted', async () => {
    const { id, old } = await reusedPage(connect)
    await server.stop('SIGTERM')
    await server.start()
    append(old.doc, ', queued secret')
    old.reconnect()
    await expectRefusal(id, old)
    expect(database.rows(id)).toEqual([])
    await fetch(`${server.url}/v1/row-guards/document/page.${id}/adopt`, { method: 'POST', headers })
    connect(id, reloaded(old.doc))
    await stored(id).toBe('secret, queued secret')
  })

  it('an old tab is refused after a reuse and a migration while no server ran', async () => {
    const id = database.page()
    const old = await open(connect, id)
    append(old.doc, 'secret')
    await stored(id).toBe('secret')
    await old.disconnect()
    await server.stop('SIGTERM')
    reuse(id)
    database.sql(`ALTER TABLE pages ADD extra_${id} int`)
    await server.start()
    old.reconnect()
    await expectRefusal(id, old)
    append((await open(connect, id)).doc, 'new')
    await stored(id).toBe('new')
  })

  it.each([undefined, template('Title ')])('a copy that loads late is refused, also once mixed (%#)', async (seed) => {
    const { id, old } = await reusedPage(connect, seed)
    if (seed) database.insert(id, seed)
    const tab = await open(connect, id)
    append(tab.doc, 'new')
    await stored(id).toContain('new')
    load(tab.doc, old.doc)
    await expectRefusal(id, tab)
    await expectRefusal(id, connect(id, reloaded(tab.doc)))
    load(old.doc, tab.doc)
    append(old.doc, ' secret')
    old.reconnect()
    await expectRefusal(id, old)
  })

  it('a tab that is connected during the reuse is refused', async () => {
    const id = database.page()
    const tab = await open(connect, id)
    append(tab.doc, 'secret')
    await stored(id).toBe('secret')
    database.sql(`BEGIN; DELETE FROM pages WHERE id = ${id}; INSERT INTO pages (id, team) VALUES (${id}, 2); COMMIT`)
    await expectRefusal(id, tab)
  })

  it('a refused copy does not get the deletions in a shared template', async () => {
    const { id, old } = await reusedPage(connect, template('Title '))
    database.insert(id, template('Title '))
    const tab = await open(connect, id)
    tab.doc.getText('text').delete(0, 6)
    await stored(id).toBe('')
    old.reconnect()
    await expectRefusal(id, old)
    expect(textOf(old.doc)).toBe('Title secret')
  })

  it('a longer seed with the same client id is refused', async () => {
    const { id } = await reusedPage(connect)
    database.insert(id, template('Title'))
    const tab = await open(connect, id)
    Y.applyUpdate(tab.doc, template('Title secret'))
    await expectRefusal(id, tab)
  })

  it('the copy of the second row is refused for a third', async () => {
    const { id } = await reusedPage(connect)
    const second = await open(connect, id)
    append(second.doc, 'secret')
    await stored(id).toBe('secret')
    await second.disconnect()
    reuse(id, 3)
    const third = await open(connect, id)
    load(third.doc, second.doc)
    await expectRefusal(id, third)
  })

  it('first edits that are made offline are stored, also after reloads and a restart', async () => {
    const { id } = await reusedPage(connect)
    const tab = await open(connect, id)
    await expect.poll(() => tab.doc.store.clients.size).toBe(1)
    await tab.disconnect()
    expect(database.rows(id)).toEqual([])
    append(tab.doc, 'one')
    await server.stop('SIGTERM')
    await server.start()
    tab.reconnect()
    await stored(id).toBe('one')
    await expect.poll(tab.isSynced).toBe(true)

    const other = await open(connect, id)
    await other.disconnect()
    const second = reloaded(other.doc)
    append(second, ' two')
    const third = reloaded(second)
    append(third, ' three')
    await open(connect, id, third)
    append(third, ' four')
    await expect.poll(() => textOf(tab.doc)).toBe('one two three four')
  })

  it('a key that was never reused takes any history, and gets no stamps', async () => {
    const id = database.page()
    const tab = await open(connect, id)
    Y.applyUpdate(tab.doc, template('imported'))
    await stored(id).toBe('imported')
    expect([...tab.doc.store.clients.keys()]).toEqual([1])
  })
})

it('a tab of y-websocket sends the offline edits of another tab', async () => {
  const { id } = await reusedPage()
  const first = await open(yWebsocket, id)
  const second = await open(yWebsocket, id)
  await expect.poll(() => first.doc.store.clients.size).toBe(2)
  await first.disconnect()
  await second.disconnect()
  // Their BroadcastChannel carries edits, but nothing that the server has sent.
  second.doc.on('update', (update) => Y.applyUpdate(first.doc, update))
  append(second.doc, 'relayed')
  first.reconnect()
  await stored(id).toBe('relayed')
})

it.each([
  ['?notices', { status: 'offline', reason: REASON, editable: false }, ''],
  ['?notices&lineage', { status: 'saved' }, 'imported'],
])('tidewire/yjs with %s imports history only if it checks its copies', async (search, state, text) => {
  const { id } = await reusedPage()
  class Socket extends WebSocket {
    constructor(url: string, protocols?: string[]) {
      super(url.replace(/\?notices.*/, search), protocols)
    }
  }
  const client = createClient({ url: `${server.url}/v1/socket`, token, WebSocket: Socket as unknown as WebSocketLike })
  onTestFinished(() => void client.signOut())
  const handle = openDocument(`page.${id}`, { client })
  await expect.poll(() => handle.getSnapshot().status).toBe('saved')
  Y.applyUpdate(handle.getSnapshot().doc as Y.Doc, template('imported'))
  await expect.poll(() => handle.getSnapshot()).toMatchObject(state)
  await stored(id).toBe(text)
})

it('Tiptap with y-indexeddb works offline on the new row, and keeps its text from the next', async () => {
  const { id } = await reusedPage()
  const fixture = await Fixture.serve(server.url, 'tiptap.ts')
  onTestFinished(() => fixture.stop())
  const browser = await launch()
  onTestFinished(() => browser.close())
  const device = await browser.newContext()
  let online = true
  let refused = false
  await device.routeWebSocket(/hocuspocus/, async (route) => {
    if (!online) return route.close()
    route.connectToServer().onMessage((message) => {
      refused ||= message.includes(REASON)
      route.send(message)
    })
  })
  const [tab, other] = [await device.newPage(), await device.newPage()]
  const shown = (on = tab) => expect.poll(() => on.evaluate(() => page.editor.getText()))
  const type = async (text: string) => {
    await tab.evaluate((text) => page.editor.chain().focus('end').insertContent(text).run(), text)
    // A read of the store ends after the writes that came before it.
    await tab.evaluate(
      () =>
        new Promise<void>((resolve) => {
          const request = page.local.db?.transaction('updates').objectStore('updates').count()
          request?.addEventListener('success', () => resolve())
        }),
    )
  }
  for (const one of [tab, other]) {
    await one.goto(`${fixture.url}/?name=page.${id}&user=ann&token=${token}`)
    await expect.poll(() => one.evaluate(() => page.provider.synced && page.local.synced)).toBe(true)
  }
  await type('Online')
  await shown(other).toBe('Online')
  online = false
  await tab.reload()
  await shown().toBe('Online')
  await type(' and offline')
  online = true
  await tab.reload()
  await shown(other).toBe('Online and offline')
  expect(refused).toBe(false)

  await other.close()
  await tab.evaluate(() => page.provider.destroy())
  reuse(id, 3)
  await tab.reload()
  await expect.poll(() => refused || database.rows(id).length > 0).toBe(true)
  expect(database.rows(id)).toEqual([])
  await shown().toBe('Online and offline')
})
