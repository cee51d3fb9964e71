// What a document of 8 MB adds to the process. It needs Linux.
import { readFileSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import * as Y from 'yjs'
import { SPEED } from '../test/support/settings.js'
import { configuration, hocuspocus, KEY, startDatabase } from './documents.js'
import { DemoServer, until } from './server.js'

const SHAPES = 41_000

const mebibytes = (pid: number, figure: string) =>
  Number(new RegExp(`${figure}:\\s*(\\d+)`).exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024

it.runIf(SPEED).each(['PostgreSQL', 'SQLite'] as const)('a board grows to 8 MB on %s', async (engine) => {
  const database = await startDatabase(engine)
  onTestFinished(() => database.stop())
  const name = `page.${database.page()}`
  const server = await DemoServer.start(configuration(database))
  onTestFinished(() => server.stop())
  const ann = hocuspocus(server.url, name, { user: 'ann' })
  const saved = () => until('the acknowledgements', () => ann.provider.synced && !ann.provider.hasUnsyncedChanges)
  await saved()
  const before = mebibytes(server.pid, 'VmRSS')
  const board = ann.doc.getMap('board')
  for (let i = 0; i < SHAPES; i++) {
    board.set(`shape${i}`, new Y.Map(Array.from('abcdefghijk', (key) => [key, i] as const)))
    if (i % 100 === 0) await saved()
  }
  await saved()
  const grown = mebibytes(server.pid, 'VmHWM') - before
  const bob = hocuspocus(server.url, name, { user: 'bob' })
  await until('the second editor', () => bob.provider.synced, 60_000)
  expect(bob.doc.getMap('board').size).toBe(SHAPES)
  const metrics = await (await fetch(`${server.url}/metrics`, { headers: { Authorization: `Bearer ${KEY}` } })).text()
  const counted = Number(/^tidewire_document_memory_bytes (.*)$/m.exec(metrics)?.[1]) / 2 ** 20
  const opened = mebibytes(server.pid, 'VmHWM') - before
  const bytes = Y.encodeStateAsUpdate(bob.doc).length
  console.log(engine, { bytes, grown, opened, counted })
})
