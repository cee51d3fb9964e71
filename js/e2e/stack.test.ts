import { generateKeyPairSync, sign } from 'node:crypto'
import { request } from 'node:http'
import { createRequire } from 'node:module'
import { pgTable, serial, text, timestamp } from 'drizzle-orm/pg-core'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { launch, record } from './browser.js'
import { bundle } from './fixture.js'
import { startNginx } from './nginx.js'
import { startPostgres } from './postgres.js'
import { DemoServer, until } from './server.js'
import { documented, type Package, startSite } from './site.js'

declare const tw: Package
declare const copies: [Package, Package]

let browser: Browser
let site: Awaited<ReturnType<typeof startSite>>

beforeAll(async () => {
  browser = await launch()
  site = await startSite()
})
afterAll(async () => {
  await browser?.close()
  site?.stop()
  vi.unstubAllEnvs()
})

async function behindNginx(config: string) {
  const server = await DemoServer.start(config)
  onTestFinished(() => server.stop())
  await until('readiness', async () => (await fetch(`${server.url}/readyz`)).ok, 60_000)
  const nginx = await startNginx(server.url, site.url)
  onTestFinished(() => void nginx.stop())
  return { url: nginx.url, direct: server.url }
}

const TRUSTED = documented('operations/deploy.md', 'trusted_proxies')

const PRISMA = `CREATE TYPE "Status" AS ENUM ('OPEN', 'DONE');
CREATE TABLE "Issue" (
  "id" TEXT NOT NULL, "orgId" TEXT NOT NULL, "title" TEXT NOT NULL, "status" "Status" NOT NULL DEFAULT 'OPEN',
  "dueAt" TIMESTAMP(3) NOT NULL, "createdAt" TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP,
  "updatedAt" TIMESTAMP(3) NOT NULL, CONSTRAINT "Issue_pkey" PRIMARY KEY ("id"))`

function drizzle(): Promise<string[]> {
  const kit: typeof import('drizzle-kit/api') = createRequire(import.meta.url)('drizzle-kit/api')
  const tasks = pgTable('tasks', {
    id: serial().primaryKey(),
    orgId: text().notNull(),
    title: text().notNull(),
    dueAt: timestamp().notNull(),
    createdAt: timestamp().notNull().defaultNow(),
    updatedAt: timestamp().notNull(),
  })
  return kit.generateMigration(kit.generateDrizzleJson({}), kit.generateDrizzleJson({ tasks }))
}

/** Makes the site an OpenID Connect provider whose tokens have a nested tenant claim. */
function provideTokens(): void {
  const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const claims = { iss: site.url, aud: 'app', sub: 7, exp: Math.floor(Date.now() / 1000) + 3600, o: { id: 'acme' } }
  const signed = [{ alg: 'RS256', kid: 'k' }, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')
  for (const [path, body] of Object.entries({
    '/.well-known/openid-configuration': { issuer: site.url, jwks_uri: `${site.url}/keys` },
    '/keys': { keys: [{ ...publicKey.export({ format: 'jwk' }), kid: 'k' }] },
    '/token': { token: `${signed}.${sign('sha256', Buffer.from(signed), privateKey).toString('base64url')}` },
  })) {
    site.app.get(path, (_, res) => void res.json(body))
  }
}

it('Prisma and Drizzle schemas work behind nginx, with a nested tenant claim, in New York', async ({ skip }) => {
  const db = await startPostgres()
  if (!db && process.env.CI) throw new Error('PostgreSQL is not installed')
  if (!db) return skip()
  onTestFinished(() => db.stop())
  for (const statement of ["ALTER DATABASE postgres SET timezone = 'Asia/Tokyo'", PRISMA, ...(await drizzle())])
    db.sql(statement)
  provideTokens()
  vi.stubEnv('TZ', 'Europe/Berlin') // The server, the database and the browser are in three zones.
  vi.stubEnv('DATABASE_URL', `${db.url}&schema=public&connection_limit=5`)
  const { url } = await behindNginx(`${TRUSTED}
postgres: {timestamps: utc}
auth: {jwt: {issuer: "${site.url}", audience: app}}
x-tenant: &tenant {visible: orgId = $actor.o.id, writable: [title, dueAt]}
x-due: &due {where: dueAt >= $after, order: dueAt DESC, guard: authenticated}
x-new: &new {title: $title, dueAt: $dueAt, orgId: $actor.o.id, updatedAt: $now}
entities:
  - {name: issue, from: Issue, <<: *tenant}
  - {name: task, from: tasks, <<: *tenant}
queries:
  - {name: Issue, entity: issue, <<: *due}
  - {name: tasks, entity: task, <<: *due}
mutations:
  - {name: Issue, entity: issue, insert: {id: $new.uuid, <<: *new}, guard: authenticated}
  - {name: tasks, entity: task, insert: *new, guard: authenticated}
`)
  const tab = await browser.newPage({ timezoneId: 'America/New_York' })
  await tab.goto(`${url}/app/`)
  const client = await tab.evaluateHandle(() => tw.createClient({ url: '/v1/socket', token: () => fetch('token') }))
  for (const table of ['Issue', 'tasks']) {
    db.sql(`INSERT INTO "${table}" (id, "orgId", title, "dueAt", "updatedAt") VALUES
      ('101', 'acme', 'seeded', '2026-07-01 12:00', now()), ('102', 'acme', 'too early', '2026-07-01 11:59', now()),
      ('103', 'other', 'foreign', '2026-07-01 12:00', now())`)
    const list = await client.evaluateHandle((client, query) => {
      const list = client.query<Record<'title' | 'dueAt' | 'createdAt' | 'updatedAt', string>>({
        query,
        input: { after: new Date(2026, 6, 1, 8) },
      })
      list.subscribe(() => {})
      return list
    }, table)
    const shown = () =>
      list.evaluate((list) => list.getSnapshot().rows.map((row) => `${row.title} ${new Date(row.dueAt).getHours()}`))
    await expect.poll(shown).toEqual(['seeded 8'])
    await client.evaluate(
      (client, name) =>
        client.mutate(tw.defineMutation(name)({ title: 'new', dueAt: new Date(2026, 6, 1, 9) })).accepted,
      table,
    )
    await expect.poll(shown).toEqual(['new 9', 'seeded 8'])
    db.sql(`UPDATE "${table}" SET title = 'stored in UTC' WHERE "dueAt" = '2026-07-01 13:00' AND "orgId" = 'acme'`)
    await expect.poll(shown).toEqual(['stored in UTC 9', 'seeded 8'])
    const [row] = await list.evaluate((list) => list.getSnapshot().rows)
    // Summer time begins in New York between these two.
    db.sql(`INSERT INTO "${table}" (id, "orgId", title, "dueAt", "updatedAt") VALUES
      ('104', 'acme', 'winter', '2027-03-14 06:30', now()), ('105', 'acme', 'summer', '2027-03-14 07:30', now())`)
    await expect.poll(shown).toEqual(['summer 3', 'winter 1', 'stored in UTC 9', 'seeded 8'])
    for (const time of [row?.createdAt, row?.updatedAt])
      expect(Math.abs(Date.parse(`${time}`) - Date.now())).toBeLessThan(600_000)
  }
  expect((await fetch(`${url}/metrics`)).status).toBe(404)
})

// Other systems have only one loopback address.
it.runIf(process.platform === 'linux')(
  'rate limits use the forwarded address, which clients cannot choose',
  async () => {
    site.app.post('/ping', (_, res) => void res.json({}))
    const { url, direct } = await behindNginx(`${TRUSTED}
auth: {anonymous: true}
limits: {frames_per_second: 1, frame_burst: 2}
app: {url: "${site.url}", secret: app-secret-0123456789, timeout: 1m}
mutations: [{name: ping, call: /ping, guard: public}]
`)
    const statuses = (base: string, from: (i: number) => string) => {
      const post = (_: unknown, i: number) =>
        new Promise((resolve, reject) => {
          const headers = { 'Idempotency-Key': crypto.randomUUID(), 'X-Forwarded-For': `192.0.2.${i}` }
          request(`${base}/v1/mutations/ping`, { method: 'POST', localAddress: from(i), headers }, (res) =>
            resolve(res.resume().statusCode),
          )
            .on('error', reject)
            .end('{}')
        })
      return Promise.all(Array.from({ length: 60 }, post))
    }
    expect(new Set(await statuses(url, (i) => `127.0.1.${i + 1}`))).toEqual(new Set([200]))
    expect(await statuses(url, () => '127.0.2.1')).toContain(429)
    expect(await statuses(direct, () => '127.0.2.2')).toContain(429)
  },
)

it('separately built bundles share one client and socket', async () => {
  const { url } = await behindNginx('auth: {anonymous: true}\nchannels: [{pattern: room, guard: public, write: true}]')
  const tab = await browser.newPage()
  const { sockets } = record(tab)
  await tab.goto(`${url}/app/`)
  for (const _ of 'ab')
    await tab.addScriptTag({ type: 'module', content: await bundle('copy.ts', { entry: 'package' }) })
  await tab.waitForFunction('globalThis.copies?.length === 2')
  const facts = await tab.evaluate(async () => {
    const [a, b] = copies
    const first = a.sharedClient({ url: '/v1/socket' })
    const second = b.sharedClient({ url: `ws://${location.host}/v1/socket` })
    await Promise.all([first, second].map((client) => client.channel('room').publish(1)))
    const error = await second
      .channel('undeclared')
      .publish(1)
      .catch((error) => error)
    return [a.sharedClient !== b.sharedClient, first === second, error instanceof b.TidewireError]
  })
  expect(facts).toEqual([true, true, true])
  await expect.poll(() => sockets.length).toBe(1)
})
