// Writes and stored results on a phone, against a real server.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Client } from '../../src/index.js'
import type { LocalOptions } from '../../src/local/index.js'
import { sign } from '../jwt.js'
import { type Application, Phone } from './phone.js'
import { serveWithTokens } from './server.js'

// The database numbers the rows, so a write that is applied twice makes two.
const SCHEMA = 'CREATE TABLE notes (id INTEGER PRIMARY KEY, owner TEXT, org TEXT, text TEXT)'
const CONFIG = `
entities:
  - {name: note, from: notes, visible: owner = $actor.id, writable: [text]}
queries:
  - {name: notes, entity: note, order: id, guard: authenticated}
mutations:
  - {name: addNote, entity: note, insert: {text: $text, owner: $actor.id, org: $actor.org}, guard: authenticated}
`

let server: Awaited<ReturnType<typeof serveWithTokens>>
let users = 0
beforeAll(async () => {
  server = await serveWithTokens(CONFIG, SCHEMA)
})
afterAll(() => server?.stop())

const savedBy = (user: string) => server.sql(`SELECT text FROM notes WHERE owner = '${user}' ORDER BY id`)

/** Shows the notes of a client. */
function show(app: Application, client: Client) {
  const { defineMutation, defineQuery } = app.load('tidewire')
  const notes = client.query(defineQuery<object, { text: string }>('notes')({}))
  notes.subscribe(() => {})
  const addNote = defineMutation<{ text: string }>('addNote')
  const outbox = app.load('tidewire/local').local.outbox(client).getSnapshot
  async function connected(): Promise<void> {
    await expect.poll(() => notes.getSnapshot().status).toBe('live')
    await app.idle()
  }
  return {
    app,
    outbox,
    connected,
    texts: () => notes.getSnapshot().rows.map(({ text }) => text),
    add: (text: string) => client.mutate(addNote({ text })),
    /** Sends all stored writes, and closes the application. */
    async drain() {
      await connected()
      await expect.poll(outbox).toMatchObject({ pending: [], failed: [] })
      await app.close()
    },
  }
}

function open(app: Application, user: string, options: LocalOptions = {}, org = 'north') {
  const local = app.load('tidewire/local').local({ persist: true, storage: app.storage, ...options })
  return show(app, app.load('tidewire').sharedClient({ url: app.phone.url, token: sign({ sub: user, org }), local }))
}

/** Returns a phone on which a new user has seen one note. */
async function usedPhone(text = 'old', options: LocalOptions = {}) {
  users++
  const user = `user${users}`
  const phone = new Phone(server)
  server.sql(`INSERT INTO notes (owner, text) VALUES ('${user}', '${text}')`)
  await open(phone.launch('works'), user, options).drain()
  return { phone, user }
}

describe.each(['hangs', 'fails', 'works'] as const)('on a network that %s', (network) => {
  // Each run ends one storage call later than the one before, until a run needs no further call.
  // Bob then uses the phone, and after him the author of the writes.
  // Shows K28.
  it('an application that ends after any storage call sends its stored writes once, as their user', async () => {
    const writes = ['note A', 'note B']
    for (let calls = 1; ; calls++) {
      const { phone, user } = await usedPhone()
      const { app, add, outbox } = open(phone.launch(network), user)
      app.callsLeft = calls
      for (const text of writes) add(text)
      app.enter('background')
      await app.idle()
      const kept = app.hasEnded ? writes.filter((text) => phone.stored().includes(text)) : writes
      if (network === 'works') await expect.poll(() => app.hasEnded || !outbox().pending.length).toBe(true)
      await app.idle()
      const wasCutShort = app.hasEnded
      app.end()

      await open(phone.launch('works'), `bob-${user}`).drain()
      await open(phone.launch('works'), user).drain()
      expect(savedBy(`bob-${user}`)).toEqual([])
      // A later write may depend on an earlier one, so it must never survive alone.
      expect(savedBy(user), `after ${calls} calls`).toEqual(['old', ...writes.slice(0, kept.length)])
      if (!wasCutShort) break
    }
  })
})

it('stores waiting writes in the background, but not in the app switcher', async () => {
  const { phone, user } = await usedPhone()
  const { app, add, outbox } = open(phone.launch('hangs'), user)
  await app.idle()
  add('waiting')
  app.enter('inactive')
  await app.idle()
  expect(outbox().durable).toBe(false)
  await app.close()
  await open(phone.launch('works'), user).drain()
  expect(savedBy(user)).toEqual(['old', 'waiting'])
})

it('stores a draft that the application saves once it is in the background', async () => {
  const { phone, user } = await usedPhone()
  const { app, add } = open(phone.launch('hangs'), user)
  await app.idle()
  app.enter('background')
  add('draft')
  await app.idle()
  expect(phone.stored()).toContain('draft')
})

it("does not store a write for the last user if the token is another user's", async () => {
  const { phone, user } = await usedPhone()
  const { app, add } = open(phone.launch('hangs'), 'bob')
  add('by Bob')
  await app.close()
  await open(phone.launch('works'), user).drain()
  expect(savedBy(user)).toEqual(['old'])
})

it('with the option user, a write survives a crash and waits for its tenant', async () => {
  const { phone, user } = await usedPhone()
  const north = open(phone.launch('hangs'), user, { user })
  await north.app.idle()
  north.add('new')
  await north.app.idle()
  north.app.end()

  const south = open(phone.launch('works'), user, { user }, 'south')
  await south.connected()
  expect(south.outbox().pending).toMatchObject([{ lastError: { code: 'IDENTITY_CHANGED' } }])
  await south.app.close()
  await open(phone.launch('works'), user, { user }).drain()
  expect(server.sql(`SELECT org FROM notes WHERE owner = '${user}' AND text = 'new'`)).toEqual(['north'])
})

it.each([false, true])('shows stored rows without a network, with instant %s', async (instant) => {
  const { phone, user } = await usedPhone('old', { instant })
  for (const options of [{ instant }, { instant, user }]) {
    const { app, texts } = open(phone.launch('hangs'), user, options)
    await app.idle()
    expect(texts()).toEqual(['old'])
    await app.close()
  }
})

it('shares its keys and texts with a handwritten adapter', async () => {
  const { phone, user } = await usedPhone()
  const app = phone.launch('hangs')
  const { getItem, setItem, removeItem, getAllKeys } = app.storage
  const adapted = open(app, user, { storage: { get: getItem, set: setItem, delete: removeItem, keys: getAllKeys } })
  await expect.poll(adapted.texts).toEqual(['old'])
  adapted.add('new')
  await app.close()
  await open(phone.launch('works'), user).drain()
  expect(savedBy(user)).toEqual(['old', 'new'])
})

it('a full store drops the results and keeps the write', async () => {
  const long = 'x'.repeat(2000)
  const { phone, user } = await usedPhone(long)
  expect(phone.stored()).toContain(long)
  phone.capacity = phone.stored().length
  const { app, add } = open(phone.launch('hangs'), user)
  await app.idle()
  add('new')
  await app.close()
  expect(phone.stored()).not.toContain(long)
  await open(phone.launch('works'), user).drain()
  expect(savedBy(user)).toEqual([long, 'new'])
})

it("the guide's client keeps a write of a user who has never connected, and signs out", async () => {
  const phone = new Phone(server)
  const token = sign({ sub: 'ann', org: 'north' })
  const first = phone.launch('hangs')
  await first.load('./guide').signIn('ann', token)
  show(first, first.load('./guide').client).add('new')
  await first.idle()
  first.end()

  const second = phone.launch('works')
  const { client, signOut } = second.load('./guide')
  await expect.poll(show(second, client).texts).toEqual(['new'])
  const results = () => [...phone.items.keys()].filter((key) => key.includes(' lists '))
  second.enter('background')
  await second.idle()
  expect(results()).not.toEqual([])
  expect(phone.stored()).not.toContain(token)
  second.enter('active')
  await signOut()
  await second.idle()
  expect(results()).toEqual([])
})

it('a user function that throws leaves the user to the server', async () => {
  const { phone, user } = await usedPhone()
  function locked(): string {
    throw new Error('User interaction is not allowed')
  }
  const { add, drain } = open(phone.launch('works'), user, { user: locked })
  add('new')
  await drain()
  expect(savedBy(user)).toEqual(['old', 'new'])
})

it("the guide's client connects on a locked iPhone", async () => {
  const { phone, user } = await usedPhone()
  phone.system = 'ios'
  const first = phone.launch('hangs')
  await first.load('./guide').signIn(user, sign({ sub: user, org: 'north' }))
  await first.close()

  phone.isLocked = true
  const second = phone.launch('works')
  const { connected, texts } = show(second, second.load('./guide').client)
  await connected()
  expect(texts()).toEqual(['old'])
})
