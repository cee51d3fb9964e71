// Tests the rules of tidewire.yaml against the real server, on a PostgreSQL of its own.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { startTestServer } from 'tidewire/testing/node'
import { afterAll, beforeEach, expect, test, vi } from 'vitest'
import { startPostgres, waitForDatabase } from './dev/postgres.mjs'
import * as api from './tidewire.gen'

vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 })

const listener = createServer().listen(0, '127.0.0.1')
await once(listener, 'listening')
const { port } = listener.address() as AddressInfo
await once(listener.close(), 'close')

const folder = mkdtempSync(join(tmpdir(), 'workspace-'))
const database = startPostgres(folder, port)
afterAll(async () => {
  database.kill('SIGINT')
  await once(database, 'exit')
  rmSync(folder, { recursive: true })
})
const postgres = `postgres://postgres@127.0.0.1:${port}/postgres?sslmode=disable`
await waitForDatabase(postgres)

const app = await startTestServer({
  postgres,
  setup: (url) => execFileSync('drizzle-kit', ['push'], { env: { ...process.env, DATABASE_URL: url } }),
  env: { SITE_URL: 'http://localhost:3000' },
})
afterAll(app.close)

let conversation: string
let workspace: string

await app.sql(`INSERT INTO users (id, name, email)
  VALUES ('ann', 'Ann', 'ann@example.com'), ('bob', 'Bob', 'bob@example.com'), ('eve', 'Eve', 'eve@example.com')`)

// Each test has a new workspace of Ann and Bob. Eve is no member. The conversation's id is also
// that of its message and of Ann's link.
beforeEach(async () => {
  conversation = crypto.randomUUID()
  workspace = crypto.randomUUID()
  await app.sql(`
    INSERT INTO organizations (id, name, slug, created_at) VALUES ('${workspace}', 'Design', '${workspace}', now());
    INSERT INTO members (id, organization_id, user_id, role, created_at)
      SELECT name || '${workspace}', '${workspace}', name, 'member', now() FROM unnest(ARRAY['ann', 'bob']) name;
    INSERT INTO conversations (id, organization_id, title) VALUES ('${conversation}', '${workspace}', 'Launch');
    INSERT INTO messages (id, chat, author, body) VALUES ('${conversation}', '${conversation}', 'ann', 'Hi');
    INSERT INTO links (id, secret, conversation_id, member_id, expires_at)
      VALUES ('${conversation}', gen_random_uuid(), '${conversation}', 'ann${workspace}', now() + '1 day');
    INSERT INTO note_versions (conversation_id, label, data) VALUES ('${conversation}', 'First', '\\x0000');
    INSERT INTO note_updates (conversation_id, data) VALUES ('${conversation}', '\\x0000')`)
})

const guestOf = (link: string) => app.as({ id: 'guest', claims: { link } })
const tomorrow = () => new Date(Date.now() + 24 * 3600 * 1000)
const shareAs = (name: string) =>
  api.share({ id: crypto.randomUUID(), conversation, member: name + workspace, until: tomorrow() })

type Actor = ReturnType<typeof app.as>

async function reading(check: Actor['expectDenied']) {
  await check(api.conversation({ id: conversation }), conversation)
  await check(api.messages({ conversation }), conversation)
  await check(api.conversationChannel({ id: conversation }))
  await check({ stream: api.replyStream({ id: conversation, run: '1' }) })
  await check({ document: api.noteDocument({ id: conversation }) })
}

async function writing(check: Actor['expectDenied']) {
  await check(api.startConversation({ id: crypto.randomUUID(), workspace, title: 'New' }))
  await check(api.sendMessage({ id: crypto.randomUUID(), conversation, body: 'Hello' }))
  await check(api.markRead({ conversation, seen: tomorrow() }))
  await check({ document: api.noteDocument({ id: conversation }) }, 'write')
  await check(shareAs('bob'))
  await check(api.links({ conversation }), conversation)
  await check(api.revoke({ id: conversation }))
}

test('a member reads and writes', async () => {
  await reading(app.as('bob').expectAllowed)
  await writing(app.as('bob').expectAllowed)
})

test('another user does neither', async () => {
  await reading(app.as('eve').expectDenied)
  await writing(app.as('eve').expectDenied)
})

test('a removed member loses both', async () => {
  const bob = app.as('bob')
  await reading(bob.expectAllowed)
  await app.sql(`DELETE FROM members WHERE user_id = 'bob'`)
  await reading(bob.expectDenied)
  await writing(bob.expectDenied)
})

test('a guest only reads', async () => {
  await reading(guestOf(conversation).expectAllowed)
  await writing(guestOf(conversation).expectDenied)
})

test('a guest sees names, but no addresses, versions or other conversations', async () => {
  await app.as('ann').expectAllowed(api.startConversation({ id: crypto.randomUUID(), workspace, title: 'Other' }))
  const guest = guestOf(conversation)
  expect((await guest.read(api.messages({ conversation })))[0]?.user).toEqual({ id: 'ann', name: 'Ann' })
  expect(await guest.read(api.shared())).toMatchObject([{ title: 'Launch' }])
  expect(await guest.read(api.people({ workspace }))).toEqual([])
  expect(await guest.read(api.workspaces())).toEqual([])
  expect(await guest.read(api.versions({ conversation }))).toEqual([])
  expect(await app.as('ann').read(api.versions({ conversation }))).toHaveLength(1)
})

test('a link ends when it expires', async () => {
  await app.sql(`UPDATE links SET expires_at = now() - interval '1 minute'`)
  await reading(guestOf(conversation).expectDenied)
})

test('a link ends when it is revoked', async () => {
  await app.as('bob').expectAllowed(api.revoke({ id: conversation }))
  await reading(guestOf(conversation).expectDenied)
})

test("a link ends for good with its creator's membership", async () => {
  const bob = app.as('bob')
  await bob.expectAllowed(shareAs('bob'))
  const [link] = (await bob.read(api.links({ conversation }))).flatMap(({ own }) => own?.id ?? [])
  await reading(guestOf(link).expectAllowed)
  await app.sql(`DELETE FROM members WHERE user_id = 'bob'`)
  await reading(guestOf(link).expectDenied)
  await app.sql(`INSERT INTO members (id, organization_id, user_id, role, created_at)
    VALUES (gen_random_uuid(), '${workspace}', 'bob', 'member', now())`)
  await reading(guestOf(link).expectDenied)
  await reading(guestOf(conversation).expectAllowed)
})

test('a member cannot get a link that outlasts their membership', async () => {
  const bob = app.as('bob')
  await bob.expectDenied(shareAs('ann'))
  const [anns] = await bob.read(api.links({ conversation }))
  expect(anns.own).toBeNull()
  expect(anns).not.toHaveProperty('secret')

  // His membership of another workspace does not do either.
  const other = crypto.randomUUID()
  await app.sql(`
    INSERT INTO organizations (id, name, slug, created_at) VALUES ('${other}', 'Other', '${other}', now());
    INSERT INTO members (id, organization_id, user_id, role, created_at) VALUES ('${other}', '${other}', 'bob', 'owner', now())`)
  await bob.expectDenied(api.share({ id: crypto.randomUUID(), conversation, member: other, until: tomorrow() }))
})

test("others' messages are unread until the user's marker passes them", async () => {
  const unread = async (actor: Actor) =>
    (await actor.read(api.workspaces())).find(({ id }) => id === workspace)?.conversations
  const bob = app.as('bob')
  expect(await unread(app.as('ann'))).toMatchObject([{ unread: 0 }])
  await bob.expectAllowed(api.markRead({ conversation, seen: new Date('2020-01-01') }))
  expect(await unread(bob)).toMatchObject([{ unread: 1 }])
  const [message] = await bob.read(api.messages({ conversation }))
  await bob.expectAllowed(api.markRead({ conversation, seen: message.createdAt }))
  expect(await unread(bob)).toMatchObject([{ unread: 0 }])
})
