import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as ai from 'ai'
import { afterAll, beforeAll, describe, expect, inject, it } from 'vitest'
import type { ActorClient, RunningTestServer } from '../src/testing/node.js'
import { LONG } from '../test/settings.js'
import { startPostgres } from './postgres.js'
import { joinConfigs, query, runPrinted, servePrinted, write } from './printed.js'
import { documented } from './site.js'

const page = readFileSync(new URL('../../docs/guides/recipes.md', import.meta.url), 'utf8')
const blocks = (language: string) =>
  [...page.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, 'gms'))].map(([, code = '']) => code)

const TABLES = blocks('sql').join('')
const [, TIME_CHECK] = /`(CHECK \(expires_at.*?)`/.exec(page) ?? []
const SQLITE_TABLES = TABLES.replace('expires_at timestamptz NOT NULL', `$&, ${TIME_CHECK}`).replaceAll(
  'timestamptz',
  'text',
)
const ROWS = `INSERT INTO orgs VALUES ('a', 'A'), ('b', 'B');
INSERT INTO members VALUES ('a', 'owner', 'owner'), ('a', 'editor', 'editor'), ('a', 'viewer', 'viewer'),
  ('b', 'stranger', 'owner');
INSERT INTO tickets (id, org_id, title) VALUES ('1', 'a', 'Printer'), ('2', 'a', 'Screen')`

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
    expect(await invited.read(query('invitations'))).toEqual([{ org_id: 'a', email, role: 'viewer' }])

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
      if (engine === 'SQLite') {
        await expect(shared).rejects.toMatchObject({ code: 'MUTATION_REFUSED', reason: 'CHECK' })
      } else if (until === withOffset) {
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
    await stranger.expectDenied(write('markRead', { ticket: '1', seen: second.created_at }))
  })

  it('counts one vote for each member', async () => {
    const vote = write('vote', { id: '2' })
    await Promise.all([viewer.expectAllowed(vote), editor.expectAllowed(vote)])
    await expect(viewer.mutate(vote).accepted).rejects.toMatchObject({ code: 'MUTATION_REFUSED' })
    await stranger.expectDenied(vote)
    expect(await app.sql(`SELECT votes FROM tickets WHERE id = '2'`)).toEqual([{ votes: 2 }])
  })

  it("gives an agent's tool the rights of its user", async () => {
    const { toolsOf } = await runPrinted(documented('guides/recipes.md', 'toolsOf'), {
      given: { process: { env: { TIDEWIRE_URL: app.url, TIDEWIRE_KEY: app.key } } },
      modules: { ai },
    })
    const rename = (id: string) => toolsOf({ id }).renameTicket.execute({ id: '2', title: `By ${id}` })
    await rename('editor')
    await expect(rename('viewer')).rejects.toMatchObject({ code: 'WRITE_FORBIDDEN' })
    expect(await app.sql(`SELECT title FROM tickets WHERE id = '2'`)).toEqual([{ title: 'By editor' }])
  })
})

it('the recipes pass the strict check', () => {
  const input = `database: sqlite:app.db\nauth: {jwt: {secret_env: SECRET}}\n${joinConfigs(...blocks('yaml'))}`
  const config = join(mkdtempSync(join(inject('folder'), 'recipes-')), 'tidewire.yaml')
  writeFileSync(config, input)
  const { status, stdout, stderr } = spawnSync(inject('binary'), ['check', '--strict', '-c', config], {
    encoding: 'utf8',
    env: { SECRET: 'x'.repeat(32) },
  })
  expect(status, stdout + stderr).toBe(0)
})

it.runIf(LONG)('each recipe works with the first alone', async () => {
  const [roles = '', ...others] = blocks('yaml')
  for (const recipe of others) {
    const app = await servePrinted(joinConfigs(roles, recipe), SQLITE_TABLES + ROWS)
    await app.as('viewer').expectAllowed(query('tickets'), '1').finally(app.close)
  }
})
