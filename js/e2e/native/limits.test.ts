// Stored results within the limits of a phone's storage, against a real server.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { sign } from '../jwt.js'
import type { Network } from './network.js'
import { Phone } from './phone.js'
import { serveWithTokens } from './server.js'

const SCHEMA = 'CREATE TABLE notes (id INTEGER PRIMARY KEY, owner TEXT, number INTEGER, text TEXT)'
const CONFIG = `
entities:
  - {name: note, from: notes, visible: owner = $actor.id, writable: [text]}
queries:
  - {name: notes, entity: note, where: number BETWEEN $first AND $last, order: number, guard: authenticated}
mutations:
  - {name: addNote, entity: note, insert: {text: $text, owner: $actor.id}, guard: authenticated}
`
const MEGABYTE = 'x'.repeat(1_000_000)

/** A list is named by the numbers of its first and its last note. */
type Range = readonly [first: number, last: number]

let server: Awaited<ReturnType<typeof serveWithTokens>>
let users = 0
beforeAll(async () => {
  server = await serveWithTokens(CONFIG, SCHEMA)
})
afterAll(() => server?.stop())

/** Returns the phone of a new user, whose notes have 1 kB each. */
function phoneWith(notes: number, letter = 'x') {
  users++
  const user = `user${users}`
  const phone = new Phone(server)
  const text = letter.repeat(1000 / Buffer.byteLength(letter))
  server.sql(
    `INSERT INTO notes (owner, number, text) SELECT '${user}', value, '${text}' FROM generate_series(1, ${notes})`,
  )

  /** Launches the application, and waits until it shows all that it can of some lists. */
  async function visit(network: Network, ...ranges: Range[]) {
    const app = phone.launch(network)
    const { defineMutation, defineQuery, sharedClient } = app.load('tidewire')
    const local = app.load('tidewire/local').local({ persist: true, storage: app.storage })
    const client = sharedClient({ url: phone.url, token: sign({ sub: user }), local })
    const lists = ranges.map(([first, last]) => client.query(defineQuery('notes')({ first, last })))
    for (const list of lists) list.subscribe(() => {})
    const areLive = () => lists.every((list) => list.getSnapshot().status === 'live')
    if (network !== 'hangs') await expect.poll(areLive).toBe(true)
    await app.idle()
    return {
      close: () => app.close(),
      // A provisional result is made of the rows of other lists.
      sizes: () => lists.map((list) => list.getSnapshot()).map((one) => (one.provisional ? 0 : one.rows.length)),
      outbox: app.load('tidewire/local').local.outbox(client).getSnapshot,
      add: (text: string) => client.mutate(defineMutation('addNote')({ text })),
    }
  }

  return {
    phone,
    user,
    visit,
    store: async (...ranges: Range[]) => (await visit('works', ...ranges)).close(),
    /** Returns the number of rows that each list has without a network. */
    async offline(...ranges: Range[]) {
      const { sizes, close } = await visit('hangs', ...ranges)
      await close()
      return sizes()
    },
    /** Takes the first note from the user while a list with it is open. */
    async revokeIn(range: Range) {
      const { sizes, close } = await visit('works', range)
      server.sql(`UPDATE notes SET owner = 'nobody' WHERE owner = '${user}' AND number = 1`)
      await expect.poll(sizes).toEqual([range[1] - 1])
      await close()
    },
  }
}

const SMALL: Range = [1, 3]
const LARGE: Range = [1, 2200]

it.each(['x', '語'])('Android stores no result that it cannot read, and no revoked row: %s', async (letter) => {
  const { phone, store, revokeIn, offline } = phoneWith(2200, letter)
  await store(LARGE, SMALL)
  expect(phone.stored().length).toBeLessThan(10_000)
  await revokeIn(SMALL)
  expect(await offline(LARGE, SMALL)).toEqual([0, 2])
})

it('an unreadable result of an earlier client keeps no revoked row', async () => {
  const { phone, store, revokeIn, offline } = phoneWith(2200)
  // Earlier clients stored on Android what this one stores on iOS.
  phone.system = 'ios'
  await store(LARGE, SMALL, [1, 5])
  phone.system = 'android'
  await revokeIn(SMALL)
  expect(await offline(LARGE, SMALL, [1, 5])).toEqual([0, 2, 0])
})

it('iOS stores a large result', async () => {
  const { phone, store, revokeIn, offline } = phoneWith(2200)
  phone.system = 'ios'
  await store(LARGE, SMALL)
  await revokeIn(SMALL)
  expect(await offline(LARGE, SMALL)).toEqual([2199, 2])
})

it('Android keeps the newest of 120 lists, and room for the application', async () => {
  const { phone, store, offline } = phoneWith(6000)
  const ranges = Array.from({ length: 120 }, (_, i): Range => [50 * i + 1, 50 * i + 50])
  for (let i = 0; i < ranges.length; i += 10) {
    await store(...ranges.slice(i, i + 10))
    phone.setItem('own', MEGABYTE)
    phone.items.delete('own')
  }
  expect(await offline(...ranges.slice(-60))).toEqual(Array(60).fill(50))
  expect(await offline(...ranges.slice(0, 10))).toEqual(Array(10).fill(0))
})

// Nine of these lists fit in the bound, and sixteen would fill the storage.
it('Android evicts results before it stores new ones', async () => {
  const { phone, store } = phoneWith(420)
  const ranges = Array.from({ length: 16 }, (_, i): Range => [i + 1, i + 400])
  await store(...ranges.slice(0, 9))
  await store(...ranges.slice(9))
  expect([...phone.items.keys()].filter((key) => key.includes(' lists list '))).toHaveLength(9)
})

it.each(['android', 'ios'] as const)('a full storage on %s gives up its results, and no write', async (system) => {
  const { phone, user, visit, store, offline } = phoneWith(100)
  phone.system = system
  await store([1, 50])
  const { add, close } = await visit('hangs')
  add('queued')
  await close()

  phone.capacity = phone.stored().length + 10_000
  await (await visit('loses requests', [51, 100])).close()
  expect(await offline([1, 50], [51, 100])).toEqual([0, 50])
  expect(phone.stored()).toContain('queued')
  await visit('works', SMALL)
  const saved = () => server.sql(`SELECT text FROM notes WHERE owner = '${user}' AND number IS NULL`)
  await expect.poll(saved).toEqual(['queued'])
})

it('an unreadable write of an earlier client is reported, and blocks no other', async () => {
  const { phone, user, visit, store } = phoneWith(3)
  phone.system = 'ios'
  await store(SMALL)
  const earlier = await visit('hangs')
  for (const text of ['before', 'x'.repeat(2_500_000), 'after']) earlier.add(text)
  await earlier.close()

  phone.system = 'android'
  const { outbox } = await visit('works', SMALL)
  const saved = () => server.sql(`SELECT text FROM notes WHERE owner = '${user}' AND number IS NULL ORDER BY id`)
  await expect.poll(saved).toEqual(['before', 'after'])
  outbox().failed[0]?.retry()
  expect(outbox()).toMatchObject({ durable: true, failed: [{ error: { code: 'MUTATION_STALLED' } }] })
  outbox().failed[0]?.discard()
  await expect.poll(() => phone.stored().length).toBeLessThan(MEGABYTE.length)
})

it('Android rejects a write of over 1 MB at once, and sends the next', async () => {
  const { user, visit } = phoneWith(3)
  const { add } = await visit('works', SMALL)
  const refusal = { code: 'BODY_TOO_LARGE', cause: expect.stringContaining('Android') }
  await expect(add('語'.repeat(340_000)).accepted).rejects.toMatchObject(refusal)
  await add('small').accepted
  expect(server.sql(`SELECT text FROM notes WHERE owner = '${user}' AND number IS NULL`)).toEqual(['small'])
})

it('results that do not fit take no room from the application', async () => {
  const { phone, store } = phoneWith(100)
  phone.capacity = 80_000
  await store([1, 50], [51, 100])
  expect(phone.stored().length).toBeLessThan(1000)
})
