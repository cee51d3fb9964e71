import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import * as ai from 'ai'
import { afterAll, beforeAll, describe, expect, inject, it, onTestFinished, vi } from 'vitest'
import { defineEntity } from '../src/index.js'
import { local } from '../src/local/index.js'
import { createBackend } from '../src/server/index.js'
import type { ActorClient, RunningTestServer } from '../src/testing/node.js'
import { LONG, SPEED } from '../test/support/settings.js'
import { startPostgres } from './postgres.js'
import { joinConfigs, query, runPrinted, servePrinted, write } from './printed.js'
import { documented } from './site.js'

const page = ['docs/guides/recipes.md', 'examples/recipes/README.md']
  .map((path) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8'))
  .join('')
const blocks = (language: string) =>
  [...page.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, 'gms'))].map(([, code = '']) => code)

const tablesWithout = (engine: string) => blocks('sql').filter((code) => !code.startsWith(`-- ${engine} only`))
const TABLES = tablesWithout('SQLite').join('')
const SQLITE_TABLES = tablesWithout('PostgreSQL').join('').replaceAll('timestamptz', 'text')
const ROWS = `INSERT INTO orgs VALUES ('a', 'A'), ('b', 'B');
INSERT INTO members (org_id, user_id, role)
VALUES ('a', 'owner', 'owner'), ('a', 'editor', 'editor'), ('a', 'viewer', 'viewer'),
  ('b', 'stranger', 'owner');
INSERT INTO tickets (id, org_id, title) VALUES ('1', 'a', 'Printer'), ('2', 'a', 'Screen')`

type Write = ReturnType<typeof write>

/** Sends writes at once, and counts those that are accepted. */
async function race(...writes: [ActorClient, Write][]) {
  const outcomes = await Promise.allSettled(writes.map(([client, one]) => client.mutate(one).accepted))
  return outcomes.filter(({ status }) => status === 'fulfilled').length
}

/** Sends a write, and returns the records of its response, which the client does not pass on. */
async function recordsOf(client: ActorClient, one: Write) {
  const send = fetch
  let records: unknown
  const spy = vi.spyOn(globalThis, 'fetch').mockImplementation(async (...request) => {
    const response = await send(...request)
    const body = (await response.clone().json()) as { records?: unknown }
    records ??= body.records
    return response
  })
  await client.mutate(one).accepted.finally(() => spy.mockRestore())
  return records
}

/** Subscribes to a query, and polls one of its columns. */
function watch(client: ActorClient, name: string, input: object = { org: 'a' }, column = 'id') {
  const result = client.query(query(name, input))
  result.subscribe(() => {})
  return () => expect.poll(() => (result.getSnapshot().rows as Record<string, unknown>[]).map((row) => row[column]))
}

function expectRejected(client: ActorClient, one: Write, code: string) {
  return expect(client.mutate(one).accepted).rejects.toMatchObject({ code })
}

/** Runs a command of the binary on some recipes. */
function examine(command: string[], database: string, recipes: string[]) {
  const config = join(mkdtempSync(join(inject('folder'), 'recipes-')), 'tidewire.yaml')
  writeFileSync(config, `database: ${database}\nauth: {jwt: {secret_env: SECRET}}\n${joinConfigs(...recipes)}`)
  const { status, stdout, stderr } = spawnSync(inject('binary'), [...command, '-c', config], {
    encoding: 'utf8',
    env: { SECRET: 'x'.repeat(32) },
  })
  return { status, stdout, output: stdout + stderr }
}

describe.each(['SQLite', 'PostgreSQL'])('the recipes on %s', (engine) => {
  let postgres: Awaited<ReturnType<typeof startPostgres>>
  let app: RunningTestServer
  let owner: ActorClient
  let editor: ActorClient
  let viewer: ActorClient
  let stranger: ActorClient

  beforeAll(async () => {
    if (engine === 'PostgreSQL') postgres = await startPostgres()
    const tables = postgres ? TABLES : SQLITE_TABLES
    app = await servePrinted(joinConfigs(...blocks('yaml')), tables + ROWS, { postgres: postgres?.url })
    owner = app.as('owner')
    editor = app.as('editor')
    viewer = app.as('viewer')
    stranger = app.as('stranger')
  })
  afterAll(async () => {
    await app?.close()
    await postgres?.stop()
  })

  async function member(id: string, role: string, org = 'a') {
    const email = `${id}@example.com`
    await app.sql('INSERT INTO members VALUES ($1, $2, $3, $4)', [org, id, role, email])
    return app.as({ id, claims: { email } })
  }
  const remove = (id: string, org = 'a') => write('removeMember', { org_id: org, user_id: id })
  const demote = (id: string, org = 'a') => write('setRole', { org_id: org, user_id: id, role: 'viewer' })

  it('gives each role its rights', async () => {
    await viewer.expectAllowed(query('tickets'), '1')
    await stranger.expectDenied(query('tickets'), '1')
    const rename = write('renameTicket', { id: '1', title: 'Toner' })
    await viewer.expectDenied(rename)
    await editor.expectAllowed(rename)
    await owner.expectAllowed(rename)

    const setRole = (user_id: string, role: string) => write('setRole', { org_id: 'a', user_id, role })
    await editor.expectDenied(setRole('viewer', 'editor'))
    await viewer.expectDenied(setRole('viewer', 'owner'))
    await owner.expectDenied(setRole('owner', 'viewer'))
    await owner.expectAllowed(setRole('viewer', 'editor'))
    await viewer.expectAllowed(rename)
    await owner.expectAllowed(setRole('viewer', 'viewer'))
    await editor.expectDenied(write('removeMember', { org_id: 'a', user_id: 'viewer' }))
  })

  it('makes the creator of an organization its owner', async () => {
    const { founder } = (await app.as('founder').expectAllowed(write('createOrg', { name: 'C' }))) as {
      founder: { org_id: string }
    }
    expect(await app.sql('SELECT user_id, role FROM members WHERE org_id = $1', [founder.org_id])).toEqual([
      { user_id: 'founder', role: 'owner' },
    ])
  })

  it('admits an invited address once, with its role', async () => {
    const email = 'new@example.com'
    const invited = app.as({ id: 'new', claims: { email } })
    const accept = (role: string) => write('accept', { org: 'a', role })
    await invited.expectDenied(accept('viewer'))
    await invited.expectDenied(write('invite', { org: 'a', email, role: 'owner' }))
    await editor.expectDenied(write('invite', { org: 'a', email, role: 'owner' }))
    await owner.expectAllowed(write('invite', { org: 'a', email, role: 'viewer' }))
    expect(await invited.read(query('invitations'))).toEqual([{ org_id: 'a', email, role: 'viewer', sender: 'owner' }])

    await stranger.expectDenied(accept('viewer'))
    await invited.expectDenied(accept('owner'))
    await invited.expectAllowed(accept('viewer'))
    await invited.expectAllowed(query('tickets'), '1')
    await owner.expectAllowed(write('removeMember', { org_id: 'a', user_id: 'new' }))
    await invited.expectDenied(accept('viewer'))
  })

  it('shows a guest one ticket until its link expires', async () => {
    const share = write('share', { ticket: '1', until: '2999-01-01T00:00:00.000Z' })
    await viewer.expectDenied(share)
    const link = (await editor.expectAllowed(share)) as { id: string }
    const guest = app.as({ id: 'guest', claims: { link: link.id } })
    await guest.expectAllowed({ channel: 'ticket.1' })
    await guest.expectDenied(query('tickets'), '2')
    await guest.expectDenied(write('renameTicket', { id: '1', title: 'Mine' }))
    await guest.expectDenied(share)

    let rows: readonly unknown[] = []
    guest.query(query('tickets')).subscribe((result) => (rows = result.rows))
    await expect.poll(() => rows).toHaveLength(1)
    await app.sql('UPDATE share_links SET expires_at = $1', [new Date(Date.now() + 300).toISOString()])
    await expect.poll(() => rows).toHaveLength(0)
    await guest.expectDenied({ channel: 'ticket.1' })
  })

  it('opens no link whose end has passed, however that is written', async () => {
    const withOffset = '2020-12-27T14:05:50+02:00'
    for (const until of ['Sat, 26 Dec 2020 13:05:50 GMT', '3/1/2020', withOffset]) {
      const shared = editor.mutate(write('share', { ticket: '2', until })).accepted
      if (engine === 'SQLite' || until === withOffset) {
        const link = (await shared) as { id: string }
        await app.as({ id: 'guest', claims: { link: link.id } }).expectDenied(query('tickets'), '2')
      } else {
        await expect(shared).rejects.toMatchObject({ code: 'INPUT_INVALID' })
      }
    }
  })

  it('creates a ticket with all of its items or not at all', async () => {
    const items = [
      { id: 'y', position: 1, text: 'First' },
      { id: 'x', position: 2, text: 'Second' },
    ]
    const open = (id: string) => write('openTicket', { id, org: 'a', title: 'Desk', items })
    await viewer.expectDenied(open('3'))
    await editor.expectAllowed(open('3'))
    expect(await viewer.read(query('ticket', { id: '3' }))).toMatchObject([{ title: 'Desk', items }])
    await expect(editor.mutate(open('4')).accepted).rejects.toMatchObject({ code: 'MUTATION_REFUSED' })
    expect(await app.sql(`SELECT id FROM tickets WHERE id = '4'`)).toEqual([])
  })

  it('counts the comments that each user has not read', async () => {
    const follow = (client: ActorClient) => {
      const inbox = client.query(query('inbox'))
      inbox.subscribe(() => {})
      return expect.poll(() => (inbox.getSnapshot().rows as { unread: number }[])[0]?.unread)
    }
    const comment = (id: string) => editor.expectAllowed(write('comment', { id, ticket: '1', body: id }))
    const first = (await comment('c1')) as { created_at: string }
    await follow(viewer).toBe(1)
    await viewer.expectAllowed(write('markRead', { ticket: '1', seen: first.created_at }))
    await follow(viewer).toBe(0)
    const second = (await comment('c2')) as { created_at: string }
    await follow(viewer).toBe(1)
    await follow(owner).toBe(2)
    await viewer.expectAllowed(write('markRead', { ticket: '1', seen: second.created_at }))
    await follow(viewer).toBe(0)
    await viewer.expectAllowed(write('markRead', { ticket: '1', seen: first.created_at }))
    expect(await viewer.read(query('inbox'))).toContainEqual(expect.objectContaining({ id: '1', unread: 0 }))
    await stranger.expectDenied(write('markRead', { ticket: '1', seen: second.created_at }))
  })

  it('clears the unread count while markRead is unsent', async () => {
    const api = await runPrinted(examine(['types', '--local'], app.databaseUrl, blocks('yaml')).stdout)
    const { unreadOf } = await runPrinted(documented('guides/recipes.md', 'unreadOf'))
    await member('reader', 'viewer')
    const reader = app.as('reader', { local: local() })
    const inbox = reader.query(api.inbox())
    const counts: number[] = []
    inbox.subscribe(({ rows: [row] }) => row && counts.push(unreadOf(row)))
    const comment = async (id: string) => {
      const added = (await editor.expectAllowed(write('comment', { id, ticket: '1', body: id }))) as {
        created_at: string
      }
      await expect.poll(() => inbox.getSnapshot().rows[0]).toMatchObject({ newest: added.created_at })
      return added.created_at
    }
    // The first write inserts the marker, and the second moves it.
    for (const id of ['c3', 'c4']) {
      const seen = await comment(id)
      expect(counts.splice(0).at(-1)).toBeGreaterThan(0)
      const marking = reader.mutate(api.markRead({ ticket: '1', seen }))
      expect(counts.at(-1)).toBe(0)
      await marking.settled
      await reader.mutate(api.markRead({ ticket: '1', seen: '2020-01-01T00:00:00.000Z' })).settled
      expect(new Set(counts)).toEqual(new Set([0]))
    }
  })

  it('counts one vote for each member', async () => {
    const vote = write('vote', { id: '2' })
    await Promise.all([viewer.expectAllowed(vote), editor.expectAllowed(vote)])
    await expect(viewer.mutate(vote).accepted).rejects.toMatchObject({ code: 'MUTATION_REFUSED' })
    await stranger.expectDenied(vote)
    expect(await app.sql(`SELECT votes FROM tickets WHERE id = '2'`)).toEqual([{ votes: 2 }])
  })

  it('keeps an owner when two remove or demote each other at once', async () => {
    for (const [org, end] of Object.entries({ removal: remove, demotion: demote })) {
      await app.sql(`INSERT INTO orgs VALUES ($1, 'Pair')`, [org])
      const left = await member('left', 'owner', org)
      const right = await member('right', 'owner', org)
      await Promise.all([left.read(query('tickets')), right.read(query('tickets'))])
      expect(await race([left, end('right', org)], [right, end('left', org)])).toBe(1)
      expect(await app.sql(`SELECT role FROM members WHERE org_id = $1 AND role = 'owner'`, [org])).toHaveLength(1)
    }
  })

  it('leaves a removed member no invitation to return with', async () => {
    const sender = await member('sender', 'owner')
    const alias = app.as({ id: 'alias', claims: { email: 'alias@example.com' } })
    const invite = (name: string) => write('invite', { org: 'a', email: `${name}@example.com`, role: 'owner' })
    const accept = write('accept', { org: 'a', role: 'owner' })
    await sender.expectDenied(invite('Sender'))
    await sender.expectAllowed(invite('alias'))
    await owner.expectAllowed(demote('sender'))
    await alias.expectDenied(accept)
    await owner.expectAllowed(remove('sender'))
    await alias.expectDenied(accept)

    await owner.expectAllowed(invite('alias'))
    await owner.expectAllowed(write('withdraw', { org_id: 'a', email: 'alias@example.com' }))
    await alias.expectDenied(accept)

    await owner.expectAllowed(invite('Alias'))
    await owner.expectAllowed(invite('ALIAS'))
    await alias.expectAllowed(accept)
    await owner.expectAllowed(remove('alias'))
    await alias.expectDenied(accept)
  })

  it('rejects the tickets, comments, markers and votes of a removed member', async () => {
    const former = await member('former', 'editor')
    await former.expectAllowed(query('inbox'), '1')
    await owner.expectAllowed(remove('former'))
    await former.expectDenied(query('inbox'), '1')
    await former.expectDenied(write('openTicket', { id: '9', org: 'a', title: 'Late', items: [] }))
    await former.expectDenied(write('comment', { id: 'late', ticket: '1', body: 'Late' }))
    await former.expectDenied(write('markRead', { ticket: '1', seen: '2020-01-01T00:00:00.000Z' }))
    await former.expectDenied(write('vote', { id: '1' }))
  })

  it('ends a link that is withdrawn, or whose creator is removed', async () => {
    const creator = await member('creator', 'editor')
    const share = write('share', { ticket: '1', until: '2999-01-01T00:00:00.000Z' })
    const withdraw = (id: string) => creator.expectAllowed(write('unshare', { id }))
    for (const end of [withdraw, () => owner.expectAllowed(remove('creator'))]) {
      const { id } = (await creator.expectAllowed(share)) as { id: string }
      const tickets = watch(app.as({ id: 'guest', claims: { link: id } }), 'tickets', {})
      await tickets().toEqual(['1'])
      await end(id)
      await tickets().toEqual([])
    }
  })

  it('gives two founders at once an organization each, and a removed one nothing', async () => {
    const create = write('createOrg', { name: 'Twin' })
    const [first, second] = [app.as('first'), app.as('second')]
    const results = await Promise.all([first.expectAllowed(create), second.expectAllowed(create)])
    const org = (results[0] as { founder: { org_id: string } }).founder.org_id
    expect(await first.read(query('members', { org }))).toMatchObject([{ user_id: 'first' }])
    await (await member('heir', 'owner', org)).expectAllowed(remove('first', org))
    await first.expectAllowed(create)
    for (const outsider of [first, second, stranger]) expect(await outsider.read(query('members', { org }))).toEqual([])
  })

  it('uses an invitation once, when two accept it or it is withdrawn at the same time', async () => {
    for (const name of ['shared', 'withdrawn']) {
      const email = `${name}@example.com`
      const accept = (n: number): [ActorClient, Write] => [
        app.as({ id: name + n, claims: { email } }),
        write('accept', { org: 'a', role: 'viewer' }),
      ]
      await owner.expectAllowed(write('invite', { org: 'a', email, role: 'viewer' }))
      const withdraw = write('withdraw', { org_id: 'a', email })
      expect(await race(accept(1), name === 'shared' ? accept(2) : [owner, withdraw])).toBe(1)
      expect(await race(accept(3))).toBe(0)
    }
  })

  it('opens no link that is made while its creator is removed', async () => {
    const leaver = await member('leaver', 'editor')
    const share = write('share', { ticket: '1', until: '2999-01-01T00:00:00.000Z' })
    await stranger.expectDenied(share)
    expect(await race([leaver, share], [editor, share])).toBe(2)
    await race([leaver, share], [owner, remove('leaver')])
    await leaver.expectDenied(share)
    for (const { id } of await app.sql(`SELECT id FROM share_links WHERE creator = 'leaver'`)) {
      await app.as({ id: 'guest', claims: { link: id } }).expectDenied(query('tickets'), '1')
    }
  })

  it('tells a backend that a guest can read a comment, but not change it', async () => {
    const share = write('share', { ticket: '2', until: '2999-01-01T00:00:00.000Z' })
    const link = (await editor.expectAllowed(share)) as { id: string }
    await editor.expectAllowed(write('comment', { id: 'kept', ticket: '2', body: 'Kept' }))
    const tw = createBackend({ url: app.url, key: app.key })
    const actor = { id: 'guest', claims: { link: link.id } }
    const actions = ['read', 'update', 'delete'] as const
    const answers = actions.map((action) => tw.can(defineEntity('comment')('kept'), action, { actor }))
    expect(await Promise.all(answers)).toEqual([true, false, false])
  })

  it("keeps each user's newest marker when several devices write at once", async () => {
    const mark = (id: string, year: number): [ActorClient, Write] => [
      app.as({ id, claims: { device: year } }),
      write('markRead', { ticket: '2', seen: `${year}-06-01T00:00:00.000Z` }),
    ]
    expect(await race(mark('viewer', 2022), mark('viewer', 2021), mark('editor', 2019), mark('editor', 2020))).toBe(4)
    const years = `SELECT substr(CAST(seen AS text), 1, 4) AS y FROM markers WHERE ticket_id = '2' ORDER BY user_id`
    expect(await app.sql(years)).toEqual([{ y: '2020' }, { y: '2022' }])
  })

  it('keeps the items of one user when two create the same ticket at once', async () => {
    const open = (title: string) =>
      write('openTicket', { id: '5', org: 'a', title, items: [{ id: title, position: 1, text: title }] })
    await stranger.expectDenied(open('foreign'))
    expect(await race([owner, open('one')], [editor, open('other')])).toBe(1)
    const [ticket] = (await viewer.read(query('ticket', { id: '5' }))) as { title: string }[]
    expect(ticket).toMatchObject({ items: [{ text: ticket?.title }] })
    await stranger.expectDenied(query('ticket', { id: '5' }), '5')
  })

  it('tells each user whether they can edit', async () => {
    const flags = watch(await member('flagged', 'editor'), 'desk', { org: 'a' }, 'canEdit')
    const others = watch(editor, 'desk', { org: 'a' }, 'canEdit')
    await flags().toContain(1)
    await owner.expectAllowed(demote('flagged'))
    await flags().toContain(0)
    await others().toContain(1)
    await owner.expectAllowed(remove('flagged'))
    await flags().toEqual([])
    await stranger.expectDenied(query('desk', { org: 'a' }), '1')
  })

  it('shows a private column only to owners', async () => {
    await app.sql(`INSERT INTO customers VALUES ('c', 'a', 'Old', '555')`)
    const phones = watch(await member('caller', 'owner'), 'contacts', { org: 'a' }, 'phone')
    await phones().toEqual(['555'])
    const rename = write('renameCustomer', { id: 'c', name: 'New' })
    expect(await race([editor, rename], [owner, rename], [stranger, rename])).toBe(2)
    expect(await editor.read(query('customers', { org: 'a' }))).toEqual([{ id: 'c', org_id: 'a', name: 'New' }])
    await expect(recordsOf(editor, rename)).resolves.toEqual([
      { of: 'customer', id: 'c', row: { id: 'c', org_id: 'a', name: 'New' } },
    ])
    await editor.expectDenied(query('contacts', { org: 'a' }), 'c')
    await stranger.expectDenied(query('contacts', { org: 'a' }), 'c')
    await owner.expectAllowed(remove('caller'))
    await phones().toEqual([])
  })

  it("shows a team's reports while a user is in the team and the organization", async () => {
    await app.sql(`INSERT INTO reports VALUES ('r', 'a', 'sales', ''), ('s', 'a', 'legal', '')`)
    const mate = await member('mate', 'editor')
    const reports = watch(mate, 'reports')
    const place = { org_id: 'a', team: 'sales', user_id: 'mate' }
    await mate.expectDenied(write('addTeammate', place))
    await stranger.expectAllowed(write('addTeammate', { ...place, org_id: 'b', user_id: 'stranger' }))
    await stranger.expectDenied(query('reports', { org: 'a' }), 'r')
    await owner.expectAllowed(write('addTeammate', place))
    await reports().toEqual(['r'])
    await owner.expectAllowed(write('removeTeammate', place))
    await reports().toEqual([])
    await owner.expectAllowed(write('addTeammate', place))
    const manager = await member('manager', 'owner')
    await race([manager, write('addTeammate', { ...place, team: 'legal' })], [owner, remove('mate')])
    expect(await mate.read(query('reports', { org: 'a' }))).toEqual([])
  })

  it('discards, restores and deletes notes', async () => {
    await app.sql(`INSERT INTO notes (id, org_id) VALUES ('m', 'a'), ('n', 'a')`)
    const cleaner = await member('cleaner', 'editor')
    const notes = watch(viewer, 'notes')
    const discard = write('discard', { id: 'n' })
    const empty = (year: number) => write('emptyTrash', { org: 'a', upTo: `${year}-01-01T00:00:00.000Z` })
    await viewer.expectDenied(discard)
    expect(await race([editor, discard], [cleaner, discard])).toBe(1)
    await notes().toEqual(['m'])
    await cleaner.expectAllowed(write('restore', { id: 'n' }))
    await notes().toEqual(['m', 'n'])
    await cleaner.expectAllowed(discard)
    await owner.expectAllowed(remove('cleaner'))
    for (const outsider of [stranger, cleaner]) {
      await outsider.expectDenied(query('trash', { org: 'a' }), 'n')
      expect(await outsider.expectAllowed(empty(2999))).toEqual({ count: 0 })
    }
    expect(await editor.expectAllowed(empty(2020))).toEqual({ count: 0 })
    expect(await editor.expectAllowed(empty(2999))).toEqual({ count: 1 })
  })

  it('never hands out more than the stock', async () => {
    await app.sql(`INSERT INTO parts VALUES ('p', 'a', 3)`)
    const buyer = await member('buyer', 'viewer')
    const order = (quantity?: number) => write('orderPart', { part: 'p', quantity })
    for (const quantity of [undefined, 0, -1, 1.5]) await expectRejected(buyer, order(quantity), 'INPUT_INVALID')
    expect(await race([buyer, order(2)], [viewer, order(2)])).toBe(1)
    await owner.expectAllowed(remove('buyer'))
    for (const outsider of [stranger, buyer]) await expectRejected(outsider, order(1), 'RECORD_GONE')
    expect(await app.sql('SELECT stock, quantity FROM parts, orders')).toEqual([{ stock: 1, quantity: 2 }])
  })

  it('keeps one whole order of two that arrive at once', async () => {
    await app.sql(`INSERT INTO lanes VALUES ('x', 'a', 0), ('y', 'a', 1), ('z', 'a', 2)`)
    const sorter = await member('sorter', 'editor')
    const reorder = (ids: string) => write('reorder', { lanes: [...ids].map((id, position) => ({ id, position })) })
    expect(await race([sorter, reorder('zxy')], [editor, reorder('yzx')])).toBe(2)
    await owner.expectAllowed(remove('sorter'))
    for (const outsider of [stranger, sorter]) await expectRejected(outsider, reorder('xyz'), 'RECORD_GONE')
    const lanes = (await viewer.read(query('lanes', { org: 'a' }))) as { id: string }[]
    expect(['zxy', 'yzx']).toContain(lanes.map(({ id }) => id).join(''))
  })

  it('gives lanes that are added at once the next positions', async () => {
    const add = (id: string) => write('addLane', { id, org: 'b' })
    await owner.expectDenied(add('b0'))
    expect(await stranger.expectAllowed(add('b1'))).toEqual([{ id: 'b1', position: 1 }])
    expect(await race([stranger, add('b2')], [await member('planner', 'editor', 'b'), add('b3')])).toBe(2)
    await watch(stranger, 'lanes', { org: 'b' }, 'position')().toEqual([1, 2, 3])
  })

  it('sorts by a computed column', async () => {
    await app.sql(`INSERT INTO alerts (id, org_id, priority) VALUES ('x', 'a', 'low'), ('y', 'a', 'normal')`)
    const alerts = watch(viewer, 'alerts')
    await alerts().toEqual(['y', 'x'])
    await editor.expectAllowed(write('prioritize', { id: 'x', priority: 'high' }))
    await alerts().toEqual(['x', 'y'])
  })

  it('logs each old title once, also when two rename at once', async () => {
    await app.sql(`INSERT INTO articles (id, org_id, title) VALUES ('faq', 'a', 'First')`)
    const rename = write('renameArticle', { id: 'faq', title: 'Second' })
    await viewer.expectDenied(rename)
    expect(await race([owner, rename], [editor, rename])).toBe(2)
    const titles = watch(viewer, 'activities', { article: 'faq' }, 'old_title')
    await titles().toEqual(expect.arrayContaining(['First', 'Second']))
    await titles().toHaveLength(2)
  })

  it('shows a token only in the response that creates it', async () => {
    const create = write('createToken', { id: 'ci', org: 'a' })
    await editor.expectDenied(create)
    expect(await owner.expectAllowed(create)).toEqual(await app.sql('SELECT id, token FROM api_tokens'))
    await watch(owner, 'apiTokens', { org: 'a' }, 'token')().toEqual([undefined])
  })

  it.each([
    ['t1', 't2', 't3'],
    ['t6', 't5', 't4'],
  ])('trashes and restores the pages %s, %s and %s', async (top, middle, leaf) => {
    const add = (id: string, parent: string | null) => write('addPage', { id, org: 'a', parent, title: id })
    const share = write('sharePage', { org: 'a', page: top, user_id: 'editor', edit: true })
    for (const one of [add(top, null), add(middle, top), add(leaf, middle), share]) await owner.expectAllowed(one)
    const children = watch(editor, 'children', { parent: middle })
    await children().toEqual([leaf])
    for (const client of [stranger, editor]) await client.expectDenied(write('trashPage', { id: top }))

    expect(await editor.expectAllowed(write('trashPage', { id: middle }))).toEqual({ count: 2 })
    await children().toEqual([])
    await watch(editor, 'trashedPages')().toHaveLength(2)
    await editor.expectDenied(add('orphan', middle))
    await editor.expectDenied(write('restorePage', { id: leaf }))
    await editor.expectAllowed(write('restorePage', { id: middle }))
    await children().toEqual([leaf])
  })

  it('restores a page without what was trashed before it', async () => {
    const add = (id: string, parent: string | null) => write('addPage', { id, org: 'a', parent, title: id })
    const pages = [add('staff', null), add('holidays', 'staff'), add('salaries', 'staff'), add('bonuses', 'salaries')]
    for (const one of pages) await owner.expectAllowed(one)
    const trashed = () => app.sql(`SELECT id FROM pages WHERE deleted_at IS NOT NULL ORDER BY id`)

    expect(await owner.expectAllowed(write('trashPage', { id: 'salaries' }))).toEqual({ count: 2 })
    // The parent follows as soon as the next millisecond begins, so whole seconds would not do.
    const trashedAt = Date.now()
    await expect.poll(Date.now).toBeGreaterThan(trashedAt)
    await owner.expectAllowed(write('trashPage', { id: 'staff' }))
    await owner.expectAllowed(write('restorePage', { id: 'staff' }))
    expect(await trashed()).toEqual([{ id: 'bonuses' }, { id: 'salaries' }])
    await watch(owner, 'children', { parent: 'staff' })().toEqual(['holidays'])

    expect(await owner.expectAllowed(write('restorePage', { id: 'salaries' }))).toEqual({ count: 2 })
    expect(await trashed()).toEqual([])
  })

  it('passes access down a tree of pages, which never has a cycle', async () => {
    const writer = await member('writer', 'viewer')
    const add = (id: string, parent: string | null) => write('addPage', { id, org: 'a', parent, title: id })
    const move = (id: string, parent: string) => write('movePage', { id, parent })
    const share = (edit: boolean) => write('sharePage', { org: 'a', page: 'top', user_id: 'writer', edit })
    for (const one of [add('top', null), add('secret', null), add('one', 'top'), add('leaf', 'one'), share(false)]) {
      await owner.expectAllowed(one)
    }
    const children = watch(writer, 'children', { parent: 'one' })
    await children().toEqual(['leaf'])
    await watch(writer, 'breadcrumbs', { id: 'leaf' })().toEqual(['leaf', 'one', 'top'])
    await stranger.expectDenied(query('page', { id: 'leaf' }), 'leaf')
    for (const client of [stranger, writer]) {
      await client.expectDenied(add('two', 'top'))
      await client.expectDenied(share(true))
    }

    await owner.expectAllowed(share(true))
    await writer.expectAllowed(add('two', 'top'))
    await writer.expectDenied(move('one', 'secret'))
    await owner.expectAllowed(move('one', 'secret'))
    await children().toEqual([])
    await owner.expectAllowed(move('one', 'top'))
    expect(await race([owner, move('one', 'two')], [writer, move('two', 'one')])).toBe(1)
    await children().toContain('leaf')
    await owner.expectAllowed(remove('writer'))
    await children().toEqual([])
    await writer.expectDenied(add('three', 'top'))
  })

  it('has no rule that grows with the tenant, apart from the one that reads the clock', () => {
    const recipes = blocks('yaml').filter((code) => !code.includes('expires_at > $now'))
    const total = 'queries:\n  - {name: allComments, sql: SELECT count(*) AS n FROM comments, guard: authenticated}'
    const { output } = examine(['doctor', '--verbose'], app.databaseUrl, [...recipes, total])
    const findings = output.split(/\n(?=\S)/).filter((finding) => finding.includes('RULE_GROWS_WITH_TENANT'))
    expect(findings, output).toEqual([expect.stringContaining('allComments')])
  })

  it("gives an agent's tool the rights of its user", async () => {
    const { toolsOf } = await runPrinted(documented('../examples/recipes/README.md', 'toolsOf'), {
      given: { process: { env: { TIDEWIRE_URL: app.url, TIDEWIRE_KEY: app.key } } },
      modules: { ai },
    })
    const rename = (id: string) => toolsOf({ id }).renameTicket.execute({ id: '2', title: `By ${id}` })
    await member('agent', 'editor')
    await rename('agent')
    await owner.expectAllowed(remove('agent'))
    const rejected = (id: string, code: string) => expect(rename(id)).rejects.toMatchObject({ code })
    await Promise.all([
      rename('editor'),
      rejected('viewer', 'WRITE_FORBIDDEN'),
      rejected('stranger', 'RECORD_GONE'),
      rejected('agent', 'RECORD_GONE'),
    ])
    expect(await app.sql(`SELECT title FROM tickets WHERE id = '2'`)).toEqual([{ title: 'By editor' }])
  })
})

it('the recipes pass the check', () => {
  const { status, output } = examine(['check'], 'sqlite:app.db', blocks('yaml'))
  expect(status, output).toBe(0)
})

it.runIf(LONG)('each recipe works with the first alone', async () => {
  const [roles = '', ...others] = blocks('yaml')
  for (const recipe of others) {
    const app = await servePrinted(joinConfigs(roles, recipe), SQLITE_TABLES + ROWS)
    await app.as('viewer').expectAllowed(query('tickets'), '1').finally(app.close)
  }
})

/** Starts a proxy that keeps the tag of each statement that PostgreSQL completes. */
async function logStatements(database: string) {
  const url = new URL(database)
  const port = Number(url.port)
  const tags: string[] = []
  const proxy = createServer({ noDelay: true }, (client) => {
    const server = connect({ port, host: url.hostname, noDelay: true })
    let pending = Buffer.alloc(0)
    server.on('data', (data: Buffer) => {
      pending = Buffer.concat([pending, data])
      while (pending.length >= 5 && pending.length > pending.readUInt32BE(1)) {
        const end = pending.readUInt32BE(1)
        if (pending.toString('ascii', 0, 1) === 'C') tags.push(pending.toString('ascii', 5, end))
        pending = pending.subarray(end + 1)
      }
    })
    client.on('error', () => server.destroy())
    server.on('error', () => client.destroy())
    client.pipe(server).pipe(client)
  })
  await new Promise<void>((resolve) => proxy.listen(0, url.hostname, resolve))
  onTestFinished(() => void proxy.close())
  url.port = String((proxy.address() as AddressInfo).port)
  return { url: url.href, tags }
}

it.runIf(LONG || SPEED)('a new page in a large tree takes fewer statements than it has readers', async () => {
  const postgres = await startPostgres()
  if (!postgres) throw new Error('PostgreSQL is not installed')
  onTestFinished(() => postgres.stop())
  const { url, tags } = await logStatements(postgres.url)
  const tree = `; INSERT INTO pages SELECT n, 'a', CASE WHEN n > 0 THEN (n - 1) / 10 END FROM generate_series(0, 4999) n;
    INSERT INTO members SELECT 'a', 'u' || n, 'viewer' FROM generate_series(1, 40) n;
    INSERT INTO shares SELECT 'a', '0', 'u' || n, true FROM generate_series(1, 40) n; ANALYZE`
  const app = await servePrinted(joinConfigs(...blocks('yaml')), TABLES + ROWS + tree, { postgres: url })
  onTestFinished(() => app.close())
  const lists = []
  for (let n = 1; n <= 40; n++) {
    const reader = app.as(`u${n}`)
    lists.push(watch(reader, 'children', { parent: '100' }))
    await watch(reader, 'children', { parent: `${n}` })().toHaveLength(10)
    await watch(reader, 'breadcrumbs', { id: `${1000 + n}` })().toContain('0')
  }
  const runs: string[][] = []
  for (const id of 'abcdefghi') {
    tags.length = 0
    await app.as('u1').mutate(write('addPage', { id, org: 'a', parent: '100', title: id })).accepted
    for (const list of lists) await list().toContain(id)
    runs.push([...tags])
  }
  const median = runs.sort((a, b) => a.length - b.length)[4] ?? []
  console.log(`a new page: ${runs.map((run) => run.length)} statements; the median has ${median}`)
  expect(median.length).toBeLessThan(40)
})
