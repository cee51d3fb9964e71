// The role may create no table and the store is in memory, so each restart loses all records of
// rows. Only the tag in a document then tells its copies from those of a deleted row.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import * as Y from 'yjs'
import {
  append,
  type Connect,
  expectRefusalIn,
  hocuspocusAt,
  load,
  open,
  reloaded,
  template,
  yWebsocketAt,
} from './copies.js'
import { type Database, KEY, startDatabase, textOf } from './documents.js'
import { SECRET } from './jwt.js'
import { DemoServer } from './server.js'

let database: Database
let server: DemoServer

beforeAll(async () => {
  database = await startDatabase('PostgreSQL')
  database.sql(`ALTER TABLE pages ADD team integer NOT NULL DEFAULT 1;
    CREATE ROLE limited LOGIN REPLICATION;
    GRANT SELECT, UPDATE ON pages TO limited;
    GRANT SELECT, INSERT, DELETE ON page_updates TO limited;
    CREATE PUBLICATION tidewire FOR TABLE pages, page_updates`)
  const url = new URL(database.url)
  url.username = 'limited'
  server = await DemoServer.start(`
database: ${url}
auth: {jwt: {secret: ${SECRET}}}
backend_keys: [{name: ops, key: ${KEY}, role: admin}]
entities: [{name: page, from: pages, visible: team >= 0}]
documents:
  - {pattern: 'page.{id}', guard: authenticated, row: {entity: page, write: team > 0}, updates: page_updates, touch: edited_at}
streams: {objects: memory}`)
})
afterAll(async () => {
  await server?.stop()
  await database?.stop()
})

const stored = (id: number) => expect.poll(() => textOf(database.rebuild(id)))
const isStoredTag = (clock: number) => clock > 2 ** 30 && clock < 2 ** 30 + 2 ** 29
const countTags = (doc: Y.Doc) => [...Y.decodeStateVector(Y.encodeStateVector(doc)).values()].filter(isStoredTag).length
const storedTags = (id: number) => expect.poll(() => countTags(database.rebuild(id)))
const move = (id: number) => database.sql(`UPDATE pages SET team = 2 WHERE id = ${id}`)
const replace = (id: number) =>
  database.sql(`DELETE FROM pages WHERE id = ${id}; INSERT INTO pages (id, team) VALUES (${id}, 2)`)

async function leaveWithTag(tab: Awaited<ReturnType<typeof open>>): Promise<void> {
  await expect.poll(() => countTags(tab.doc)).toBeGreaterThan(0)
  await tab.disconnect()
}

async function crash(meanwhile: () => void): Promise<void> {
  await server.stop()
  meanwhile()
  await server.start()
}

describe.each(Object.entries({ hocuspocusAt, yWebsocketAt }))('%s', (_, connectAt) => {
  const connect: Connect = (id, doc) => connectAt(server, id, doc)

  /** Returns a disconnected tab whose text is stored. */
  async function writtenPage(seed?: Uint8Array) {
    const id = database.page()
    if (seed) database.insert(id, seed)
    const tab = await open(connect, id)
    append(tab.doc, 'secret')
    await stored(id).toContain('secret')
    await leaveWithTag(tab)
    return { ...tab, id }
  }

  /** Returns a tab that has only opened a page, and has disconnected at once. */
  async function leftPage(text: string) {
    const id = database.page()
    database.insert(id, template(text))
    // The rows only count as older than the tab once all earlier transactions have ended.
    await expect.poll(() => database.sql('SELECT pg_snapshot_xip(pg_current_snapshot())')).toEqual([])
    const tab = await open(connect, id)
    await tab.disconnect()
    return { ...tab, id }
  }

  it('the copy of a replaced row is refused, and that of a moved row is stored', async () => {
    const [replaced, templated, moved] = [
      await writtenPage(),
      await writtenPage(template('Title ')),
      await writtenPage(),
    ]
    await crash(() => {
      replace(replaced.id)
      replace(templated.id)
      database.insert(templated.id, template('Title '))
      move(moved.id)
    })
    for (const tab of [replaced, templated, moved]) {
      append(tab.doc, ', queued secret')
      tab.reconnect()
    }
    await expectRefusalIn(database, replaced.id, replaced)
    await expectRefusalIn(database, templated.id, templated)
    await stored(moved.id).toBe('secret, queued secret')
    await storedTags(moved.id).toBe(1)

    const late = await open(connect, templated.id)
    append(late.doc, 'new')
    await stored(templated.id).toBe('Title new')
    load(late.doc, templated.doc)
    await expectRefusalIn(database, templated.id, late)
    await expectRefusalIn(database, templated.id, connect(templated.id, reloaded(late.doc)))

    await fetch(`${server.url}/v1/row-guards/document/page.${replaced.id}/adopt`, {
      method: 'POST',
      headers: { Authorization: `Bearer ${KEY}` },
    })
    connect(replaced.id, reloaded(replaced.doc))
    await stored(replaced.id).toBe('secret, queued secret')
  })

  it('a reader gets the tag of content that a backend has inserted', async () => {
    const [early, late] = [database.page(), database.page()]
    database.sql(`UPDATE pages SET team = 0 WHERE id IN (${early}, ${late})`)
    database.insert(early, template('secret'))
    const [first, second] = [await open(connect, early), await open(connect, late)]
    database.insert(late, template('secret'))
    await leaveWithTag(first)
    await leaveWithTag(second)
    await crash(() => {
      replace(early)
      replace(late)
    })
    first.reconnect()
    second.reconnect()
    await expectRefusalIn(database, early, first)
    await expectRefusalIn(database, late, second)
  })

  it('a tag that the table has not taken neither costs an edit nor lets an old copy in', async () => {
    database.sql('REVOKE INSERT ON page_updates FROM limited')
    const [same, moved, replaced] = [await leftPage('text'), await leftPage('text'), await leftPage('secret')]
    await crash(() => {
      database.sql('GRANT INSERT ON page_updates TO limited')
      move(moved.id)
      replace(replaced.id)
    })
    for (const tab of [same, moved, replaced]) {
      append(tab.doc, ' offline')
      tab.reconnect()
    }
    await stored(same.id).toBe('text offline')
    await stored(moved.id).toBe('text offline')
    await expectRefusalIn(database, replaced.id, replaced)

    const late = await open(connect, replaced.id)
    load(late.doc, replaced.doc)
    await expectRefusalIn(database, replaced.id, late)
    await expectRefusalIn(database, replaced.id, connect(replaced.id, reloaded(late.doc)))
  })

  it('an empty document stays empty, and its first content comes with a tag', async () => {
    const [moved, replaced] = [database.page(), database.page()]
    const [offline, reader] = [await open(connect, moved), await open(connect, replaced)]
    expect([offline.doc.store.clients.size, reader.doc.store.clients.size]).toEqual([0, 0])
    await offline.disconnect()
    database.sql('REVOKE INSERT ON page_updates FROM limited')
    database.insert(replaced, template('secret'))
    await expect.poll(() => textOf(reader.doc)).toBe('secret')
    await reader.disconnect()
    await crash(() => {
      database.sql('GRANT INSERT ON page_updates TO limited')
      move(moved)
      replace(replaced)
    })
    append(offline.doc, 'first')
    offline.reconnect()
    reader.reconnect()
    await stored(moved).toBe('first')
    await expectRefusalIn(database, replaced, reader)
  })

  it('an old copy deletes nothing of a shared template', async () => {
    const id = database.page()
    database.insert(id, template('Title'))
    const old = await open(connect, id)
    await leaveWithTag(old)
    old.doc.getText('text').delete(0, 5)
    await crash(() => {
      replace(id)
      database.insert(id, template('Title'))
    })
    old.reconnect()
    await expect.poll(() => old.refusals.length > 0 || textOf(database.rebuild(id)) === '').toBe(true)
    expect(textOf(database.rebuild(id))).toBe('Title')
  })

  it('a copy that the record accounts for restores its text and its tag', async () => {
    const tab = await writtenPage()
    database.sql(`DELETE FROM page_updates WHERE page_id = ${tab.id}`)
    tab.reconnect()
    await stored(tab.id).toBe('secret')
    await storedTags(tab.id).toBe(1)
    await tab.disconnect()
    await crash(() => append(tab.doc, ' again'))
    tab.reconnect()
    await stored(tab.id).toBe('secret again')
  })

  it('a new page takes a duplicate of another, and edits from before its first connection', async () => {
    const doc = reloaded((await writtenPage()).doc)
    const id = database.page()
    append(doc, ' duplicate')
    connect(id, doc)
    await stored(id).toBe('secret duplicate')
  })

  it('a tag is no edit, and an empty document gets none', async () => {
    const [empty, read] = [database.page(), database.page()]
    database.insert(read, template('text'))
    await open(connect, empty)
    await open(connect, read)
    await storedTags(read).toBe(1)
    const { id } = await writtenPage()
    await expect
      .poll(() => database.sql(`SELECT id FROM pages WHERE id >= ${empty} AND edited_at IS NOT NULL`))
      .toEqual([`${id}`])
    expect(database.rows(empty)).toEqual([])
  })
})
