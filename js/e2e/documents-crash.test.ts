// No acknowledged edit is lost when a node or the database is killed during typing and compaction.
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { generator } from '../test/support/random.js'
import { configuration, type Database, hocuspocus, KEY, startDatabase, textOf, yWebsocket } from './documents.js'
import { ENGINES } from './engines.js'
import { DemoServer, until } from './server.js'

const COMPACTING = `SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'`

async function metric(node: DemoServer, name: string): Promise<number> {
  const text = await (await fetch(`${node.url}/metrics`, { headers: { Authorization: `Bearer ${KEY}` } })).text()
  return Number(new RegExp(`^tidewire_${name} (.*)$`, 'm').exec(text)?.[1])
}

/** Types numbered words through both providers on each node, and notes which were acknowledged. */
function type(nodes: readonly DemoServer[], page: number) {
  const random = generator(1)
  const acknowledged = new Set<string>()
  const typed: string[] = []
  const clients = nodes.flatMap((node) => [
    hocuspocus(node.url, `page.${page}`, { user: 'ann' }),
    yWebsocket(node.url, `page.${page}`, { user: 'bob' }),
  ])
  const timers = clients.map(({ text, provider }) => {
    const waiting: string[] = []
    if ('unsyncedChanges' in provider) {
      provider.on('unsyncedChanges', ({ number }: { number: number }) => {
        if (number === 0) for (const word of waiting.splice(0)) acknowledged.add(word)
      })
    }
    return setInterval(
      () => {
        // After a reconnect, the provider's count does not cover what it had queued while offline.
        if (!provider.synced) return
        const word = `<${typed.length}>`
        typed.push(word)
        waiting.push(word)
        text.insert(random() < 0.5 ? 0 : text.length, word)
      },
      40 + random() * 30,
    )
  })
  const stop = () => timers.forEach(clearInterval)
  onTestFinished(stop)
  return { clients, acknowledged, typed, stop }
}

function expectStored(database: Database, page: number, words: Iterable<string>): void {
  const stored = new Set(textOf(database.rebuild(page)).match(/<\d+>/g))
  expect([...words].filter((word) => !stored.has(word))).toEqual([])
}

async function expectConverged(
  database: Database,
  page: number,
  { clients, typed, acknowledged, stop }: ReturnType<typeof type>,
) {
  stop()
  const whole = typed.join('').length
  await expect.poll(() => clients.map(({ text }) => text.length), { timeout: 60_000 }).toEqual(clients.map(() => whole))
  for (const { doc } of clients) expect(textOf(doc)).toBe(textOf(database.rebuild(page)))
  expect(acknowledged.size).toBeGreaterThan(typed.length / 4)
}

it.each(['PostgreSQL', 'Redis', 'NATS'])('three nodes on %s', { timeout: 300_000 }, async (name) => {
  const database = await startDatabase('PostgreSQL')
  onTestFinished(() => database.stop())
  const engine = name === 'PostgreSQL' ? undefined : await ENGINES[name]?.()
  onTestFinished(() => engine?.stop())
  // Each compaction pauses between its DELETE and its INSERT, so that a kill can meet it.
  database.sql(`CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.5); RETURN NULL; END';
    CREATE TRIGGER pause AFTER DELETE ON page_updates EXECUTE FUNCTION pause()`)
  const page = database.page()
  const nodes: DemoServer[] = []
  onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.stop()))))
  for (let i = 0; i < 3; i++)
    nodes.push(await DemoServer.start(configuration(database, `cluster: {engine: '${engine?.url ?? 'database'}'}`)))
  const typing = type(nodes, page)
  const { clients } = typing
  const cursors = () =>
    clients.map(
      ({ provider }) => [...(provider.awareness?.getStates().values() ?? [])].filter((state) => state.here).length,
    )
  for (const { provider } of clients) provider.awareness?.setLocalStateField('here', true)
  await expect.poll(cursors).toEqual(clients.map(() => 6))

  const compacting = () =>
    until('a compaction', async () => (await sleep(100)) ?? database.sql(COMPACTING).length > 0, 60_000)
  for (const victims of [nodes.slice(0, 1), nodes.slice(1), nodes]) {
    await compacting()
    await Promise.all(victims.map((node) => node.stop('SIGKILL')))
    expectStored(database, page, typing.acknowledged)
    for (const node of victims) await node.start()
  }

  // When one of its processes is killed, PostgreSQL drops its memory and recovers from the log.
  await compacting()
  const before = [...typing.acknowledged]
  process.kill(
    Number(database.sql(`SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'`)[0]),
    'SIGKILL',
  )
  await Promise.all(nodes.slice(0, 2).map((node) => node.stop('SIGKILL')))
  await sleep(3000)
  expectStored(database, page, before)
  for (const node of nodes.slice(0, 2)) await node.start()

  await compacting()
  await expectConverged(database, page, typing)
  await expect.poll(() => database.rows(page).length).toBeLessThan(600)

  // All nodes compact at once when their editors leave.
  for (const { provider } of clients) provider.destroy()
  for (const node of nodes) await expect.poll(() => metric(node, 'document_memory_bytes')).toBe(0)
  await expect.poll(() => database.rows(page).length).toBeLessThan(10)
  expectStored(database, page, typing.typed)
})

it('one node on SQLite', { timeout: 300_000 }, async () => {
  const database = await startDatabase('SQLite')
  const page = database.page()
  const node = await DemoServer.start(configuration(database))
  onTestFinished(() => node.stop())
  const typing = type([node, node, node], page)
  for (const rows of [100, 300, 495]) {
    const count = () => Number(database.sql('SELECT count(*) FROM page_updates')[0])
    await until(
      `${rows} rows`,
      async () => count() >= rows || (await metric(node, 'document_compactions_total')) > 0,
      60_000,
    )
    await node.stop('SIGKILL')
    expectStored(database, page, typing.acknowledged)
    await node.start()
  }
  await expect.poll(() => database.rows(page).length, { interval: 500 }).toBeLessThan(400)
  await expectConverged(database, page, typing)
})
