// Opens the browser storage that a release wrote. testdata/README.md says what it holds.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, inject, it, onTestFinished } from 'vitest'
import * as Y from 'yjs'
import { launch } from './browser.js'
import { Fixture } from './fixture.js'
import type { Page } from './fixtures/device.js'
import { SECRET, sign } from './jwt.js'
import { DemoServer } from './server.js'

declare const page: Page

/** Opens the page on a release's storage, while its server is stopped. */
async function openOffline(release: string) {
  const read = (name: string) => readFileSync(new URL(`../testdata/${release}/device/${name}`, import.meta.url), 'utf8')
  const database = join(mkdtempSync(join(inject('folder'), 'device-')), 'desk.db')
  const sql = (input: string) =>
    execFileSync('sqlite3', ['-cmd', '.timeout 5000', database], { input, encoding: 'utf8' }).trim().split('\n')
  sql(read('database.sql'))
  const server = await DemoServer.start(
    `database: sqlite:${database}\nauth: {jwt: {secret: ${SECRET}}}\n${read('tidewire.yaml')}`,
  )
  onTestFinished(() => server.stop())
  const site = await Fixture.serve(server.url, 'device.ts', { globals: { token: sign({ sub: 'ann' }) } })
  onTestFinished(() => site.stop())
  const browser = await launch()
  onTestFinished(() => browser.close())

  await server.stop()
  const { recordedAt, storageState } = JSON.parse(read('storage.json').replaceAll('HOST', new URL(site.url).host))
  const tab = await (await browser.newContext({ storageState })).newPage()
  // Stored results expire, so the page's clock continues from the time of the recording.
  await tab.clock.setSystemTime(recordedAt)
  await tab.goto(`${site.url}/?${release}`)
  const savedNote = () => {
    const doc = new Y.Doc()
    for (const hex of sql('SELECT hex(data) FROM notes')) Y.applyUpdate(doc, Buffer.from(hex, 'hex'))
    return doc.getText('text').toString()
  }
  return { server, sql, savedNote, state: () => tab.evaluate(() => page.state()) }
}

it('the results, queued steps and document that bb17bb23 left on a device open whole', async () => {
  const { server, sql, savedNote, state } = await openOffline('bb17bb23')
  const shows = expect.poll(state)
  const stored = {
    tickets: ['Desk has 0', 'Printer has 1'],
    items: ['Lamp in Desk', 'Toner in Printer', 'A4 in Printer'],
    note: 'Saved. Offline é🙂',
    editable: true,
  }
  await shows.toMatchObject({ ...stored, status: 'stale', noteStatus: 'offline', pending: 3 })

  await server.start()
  const failed = [{ title: 'Rejected', items: [{ text: '' }] }]
  await shows.toEqual({ ...stored, failed, status: 'live', noteStatus: 'saved', pending: 0 })
  expect(sql('SELECT * FROM tickets')).toEqual(['1|Desk|0', '2|Printer|1'])
  expect(sql('SELECT * FROM items')).toEqual(['1|1|Lamp', '2|2|Toner', '3|2|A4'])
  expect(sql('SELECT * FROM votes')).toEqual(['2|ann'])
  expect(savedNote()).toBe(stored.note)
})

it('the results and queued writes that dc46299f left on a device keep their fingerprints', async () => {
  const { server, sql, savedNote, state } = await openOffline('dc46299f')
  const shows = expect.poll(state)
  const note = 'Saved. Online. Offline é🙂'
  const tickets = ['Desk has 1', 'Rejected has 0']
  await shows.toMatchObject({ tickets, note, status: 'stale', noteStatus: 'offline', pending: 3 })

  // The server rejects two writes. Only the one whose definition has changed is upgraded.
  await server.start()
  const failed = [{ title: 'Rejected', items: [{ text: '' }] }]
  await shows.toMatchObject({ items: ['Upgraded in Desk'], failed, status: 'live', noteStatus: 'saved', pending: 0 })
  expect(sql('SELECT * FROM tickets')).toEqual(['1|Desk|1'])
  expect(savedNote()).toBe(note)
})
