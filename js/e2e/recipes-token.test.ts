// Runs the share link's exchange for a token as it is printed. The test server has tokens of its
// own, so this needs a server that verifies JWTs.
import { execFileSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import * as jose from 'jose'
import { expect, inject, it, onTestFinished } from 'vitest'
import { createClient } from '../src/index.js'
import { SECRET } from './jwt.js'
import { joinConfigs, query, runPrinted } from './printed.js'
import { DemoServer } from './server.js'
import { documented } from './site.js'

const KEY = 'backend-key-0123456789abcdef'
const recipe = (text: string) => documented('guides/recipes.md', text)
const further = (text: string) => documented('../examples/recipes/README.md', text)

it('exchanges only a link that lasts for a token, which shows its ticket', async () => {
  const database = join(mkdtempSync(join(inject('folder'), 'token-')), 'app.db')
  const tables = recipe('CREATE TABLE orgs') + further('CREATE TABLE share_links').replace('timestamptz', 'text')
  const rows = `INSERT INTO orgs VALUES ('a', 'A');
    INSERT INTO members (org_id, user_id, role) VALUES ('a', 'ann', 'editor');
    INSERT INTO tickets (id, org_id, title) VALUES ('1', 'a', 'Printer'), ('2', 'a', 'Screen');
    INSERT INTO share_links VALUES ('open', '1', '2999-01-01T00:00:00.000Z', 'ann'),
      ('over', '2', '2020-01-01T00:00:00.000Z', 'ann')`
  execFileSync('sqlite3', [database, tables + rows])
  const server = await DemoServer.start(`database: sqlite:${database}
auth: {jwt: {secret: ${SECRET}}, optional_claims: [link]}
backend_keys: [{name: app, key: ${KEY}}]
${joinConfigs(recipe('name: hasRole'), further('$actor.link'))}`)
  onTestFinished(() => server.stop())
  const env = { TIDEWIRE_URL: server.url, TIDEWIRE_KEY: KEY, JWT_SECRET: SECRET }
  const { tokenOf } = await runPrinted(further('SignJWT'), { given: { process: { env } }, modules: { jose } })

  expect([await tokenOf('over'), await tokenOf('unknown')]).toEqual([null, null])
  const token = await tokenOf('open')
  const guest = createClient({ url: `${server.url}/v1/socket`, token })
  onTestFinished(() => guest.close())
  const tickets = guest.query(query('tickets'))
  tickets.subscribe(() => {})
  await expect.poll(() => tickets.getSnapshot().rows).toMatchObject([{ title: 'Printer' }])
})
