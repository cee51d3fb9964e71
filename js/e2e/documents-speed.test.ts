// Tidewire beside @hocuspocus/server under the same providers. It needs Linux.
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { expect, inject, it, onTestFinished } from 'vitest'
import * as Y from 'yjs'
import { generator } from '../test/support/random.js'
import { SPEED } from '../test/support/settings.js'
import { configuration, type Database, hocuspocus, startDatabase } from './documents.js'
import { DemoServer, freePort, until } from './server.js'

const DOCUMENTS = 200
const EDITORS = 5
const KEY_INTERVAL_MS = 200
const SECONDS = 20
/** The ids of the pages that begin with 250,000 edits, and with none. */
const LARGE = DOCUMENTS + 1
const EMPTY = DOCUMENTS + 2

interface Subject {
  readonly url: string
  readonly pid: number
  /** The database's processes. */
  others(): number[]
}

function cpuMs(pids: readonly number[]): number {
  const ticks = (pid: number) =>
    !existsSync(`/proc/${pid}`)
      ? []
      : (readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ').slice(11, 13) ?? [])
  return pids.flatMap(ticks).reduce((sum, n) => sum + 10 * Number(n), 0)
}

const residentMiB = (pid: number) =>
  Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024

/** Keystrokes mostly at the cursor, with a correction or a jump now and then. */
function largeDocument(): Uint8Array {
  const random = generator(1)
  const doc = new Y.Doc()
  const text = doc.getText('text')
  let at = 0
  for (let edit = 0; edit < 250_000; edit++) {
    if (random() < 0.02) at = Math.floor(random() * text.length)
    if (at > 0 && random() < 0.15) text.delete(--at, 1)
    else text.insert(at++, 'etaoin '.charAt(random() * 7))
  }
  return Y.encodeStateAsUpdate(doc)
}

async function startTidewire(engine: 'PostgreSQL' | 'SQLite', large: Uint8Array): Promise<Subject> {
  const database: Database = await startDatabase(engine)
  onTestFinished(() => database.stop())
  database.sql(`WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${EMPTY}) INSERT INTO pages (id) SELECT i FROM n;
    WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < ${EDITORS - 1})
    INSERT INTO members SELECT id, 'user' || id || '-' || i, 'editor' FROM pages, n`)
  database.insert(LARGE, large)
  const server = await DemoServer.start(configuration(database))
  onTestFinished(() => server.stop())
  const others = () =>
    engine === 'SQLite'
      ? []
      : database.sql('SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid()').map(Number)
  return { url: server.url, pid: server.pid, others }
}

async function startHocuspocus(large: Uint8Array): Promise<Subject> {
  const folder = mkdtempSync(join(inject('folder'), 'hocuspocus-'))
  writeFileSync(join(folder, `page.${LARGE}`), large)
  const port = String(await freePort())
  const child = spawn(
    process.execPath,
    [fileURLToPath(new URL('figures/hocuspocus.ts', import.meta.url)), port, folder],
    { stdio: 'inherit' },
  )
  onTestFinished(() => void child.kill('SIGKILL'))
  const url = `http://127.0.0.1:${port}`
  await until('Hocuspocus', () =>
    fetch(url).then(
      ({ ok }) => ok,
      () => false,
    ),
  )
  return { url, pid: child.pid as number, others: () => [] }
}

async function openEditors(subject: Subject, page: number, count = EDITORS) {
  const editors = Array.from({ length: count }, (_, i) =>
    hocuspocus(subject.url, `page.${page}`, { user: `user${page}-${i}` }),
  )
  await Promise.all(editors.map(({ provider }) => new Promise((resolve) => provider.on('synced', resolve))))
  return editors
}

type Editors = Awaited<ReturnType<typeof openEditors>>

/** The first editor of each document types. Returns the sorted times from each key to each peer. */
async function type(documents: readonly Editors[], keys: number, intervalMs: number): Promise<number[]> {
  const latencies: number[] = []
  await Promise.all(
    documents.map(async ([typist, ...peers], index) => {
      if (!typist) return
      const before = typist.text.length
      const typedAt: number[] = []
      for (const peer of peers) {
        let seen = 0
        peer.doc.on('update', () => {
          while (seen < Math.min(peer.text.length - before, typedAt.length))
            latencies.push(performance.now() - (typedAt[seen++] as number))
        })
      }
      const start = performance.now() + (index / documents.length) * intervalMs
      for (let key = 0; key < keys; key++) {
        await sleep(Math.max(0, start + key * intervalMs - performance.now()))
        typedAt.push(performance.now())
        typist.text.insert(typist.text.length, 'k')
      }
    }),
  )
  await expect.poll(() => latencies.length).toBe(documents.length * (EDITORS - 1) * keys)
  return latencies.sort((a, b) => a - b)
}

async function measure(subject: Subject): Promise<Record<string, number>> {
  const documents: Editors[] = []
  for (let first = 1; first <= DOCUMENTS; first += 20) {
    documents.push(...(await Promise.all(Array.from({ length: 20 }, (_, i) => openEditors(subject, first + i)))))
  }
  await type(documents, 15, KEY_INTERVAL_MS)
  const othersBefore = new Map(subject.others().map((pid) => [pid, cpuMs([pid])]))
  const serverBefore = cpuMs([subject.pid])
  const latencies = await type(documents, (SECONDS * 1000) / KEY_INTERVAL_MS, KEY_INTERVAL_MS)
  // The database's processes come and go, and the time of one that has ended is not counted.
  const othersMs = subject
    .others()
    .reduce((sum, pid) => sum + Math.max(0, cpuMs([pid]) - (othersBefore.get(pid) ?? 0)), 0)
  const figures: Record<string, number> = {
    'server CPU %': (cpuMs([subject.pid]) - serverBefore) / SECONDS / 10,
    'database CPU %': othersMs / SECONDS / 10,
    'RSS MiB': residentMiB(subject.pid),
    'p50 ms': latencies[Math.floor(latencies.length * 0.5)] as number,
    'p99 ms': latencies[Math.floor(latencies.length * 0.99)] as number,
  }
  for (const editor of documents.flat()) editor.websocketProvider.destroy()
  await sleep(3000)

  const began = performance.now()
  const [first] = await openEditors(subject, LARGE, 1)
  figures['open ms'] = performance.now() - began
  expect(first?.text.length).toBeGreaterThan(150_000)
  for (const [name, page] of Object.entries({ empty: EMPTY, large: LARGE })) {
    const editors = await openEditors(subject, page)
    const keys = 400
    const before = cpuMs([subject.pid])
    await type([editors], keys, 25)
    figures[`ms per key, ${name}`] = (cpuMs([subject.pid]) - before) / keys
  }
  return figures
}

let large: Uint8Array | undefined

it.runIf(SPEED).each(['Hocuspocus', 'PostgreSQL', 'SQLite'] as const)('%s', { timeout: 300_000 }, async (name) => {
  large ??= largeDocument()
  const figures = await measure(await (name === 'Hocuspocus' ? startHocuspocus(large) : startTidewire(name, large)))
  console.log(
    name,
    `(large: ${large.length} bytes)`,
    Object.entries(figures)
      .map(([what, n]) => `${what}: ${n.toFixed(2)}`)
      .join('; '),
  )
})
