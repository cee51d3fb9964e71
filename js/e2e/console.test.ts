import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { join } from 'node:path'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, inject, it, onTestFinished, vi } from 'vitest'
import { createClient } from '../src/index.js'
import { whenChanged } from '../src/refetch/index.js'
import { launch } from './browser.js'
import { SECRET, sign } from './jwt.js'
import { DemoServer, freePort } from './server.js'

declare const axe: { run(): Promise<{ violations: unknown[] }> }

const PATIENT = { timeout: 60_000 }
const SLOW = 300_000
const MARKUP = '<img src=x>/a+b'
const LOOKS = [
  [390, 'dark'],
  [1280, 'light'],
  [390, 'light'],
  [1280, 'dark'],
] as const
const read = (file: string) => readFileSync(new URL(file, import.meta.url), 'utf8')
const folder = mkdtempSync(join(inject('folder'), 'console-'))
const database = join(folder, 'tracker.db')
const sql = (input: string) => execFileSync('sqlite3', ['-bail', '-cmd', '.timeout 60000', database], { input })
const key = (role: string) => `${role}-key-0123456789abcdef`
const streams: IncomingMessage[] = []
let server: DemoServer
let browser: Browser

async function post(path: string, token: string, body: object): Promise<string> {
  const headers = {
    Authorization: `Bearer ${token}`,
    'Idempotency-Key': crypto.randomUUID(),
    'Content-Type': 'application/json',
  }
  return (await fetch(`${server.url}/v1/${path}`, { method: 'POST', headers, body: JSON.stringify(body) })).text()
}

/** Subscribes as a client that does not read. */
async function subscribe(path: string, claims: object): Promise<void> {
  const request = get(`${server.url}/v1/${path}`, {
    agent: false,
    headers: { Authorization: `Bearer ${sign(claims)}` },
  })
  streams.push(
    (
      await once(
        request.on('error', () => {}),
        'response',
      )
    )[0],
  )
}

// The tracker, without one of its indexes and with a guard that reads a claim.
beforeAll(async () => {
  sql(`${read('../../examples/tracker/schema.sql')}
    ${read('../../examples/tracker/search.sqlite.sql')}
    DROP INDEX comments_by_issue;
    INSERT INTO users VALUES ('lead', 'Team lead');
    INSERT INTO projects VALUES ('0', 'Website', 'lead');
    INSERT INTO members VALUES ('0', 'lead');
    INSERT INTO issues (id, project_id, title, created) VALUES ('1', '0', 'Quiet', 0), ('2', '0', 'Busy', 0);
    INSERT INTO comments SELECT value, '2', 'lead', '', value FROM generate_series(1, 12000);`)
  vi.stubEnv('JWT_SECRET', SECRET)
  vi.stubEnv('TRACKER_DATABASE', `sqlite:${database}`)
  const keys = ['backend', 'view', 'admin'].map((role) => ({ name: `ops-${role}`, key: key(role), role }))
  server = await DemoServer.start(
    read('../../examples/tracker/tidewire.yaml').replace(
      '\nchannels:',
      `
backend_keys: ${JSON.stringify(keys)}
channels:
  - {pattern: 'team.{team}', guard: actor.claims.team == params.team, history: {size: 10}}`,
    ),
  )
  await vi.waitFor(async () => expect((await fetch(`${server.url}/readyz`)).ok).toBe(true), PATIENT)
  browser = await launch()
  await subscribe('queries/issue/events?input={"id":"1"}', { sub: 'lead' })
  await subscribe('queries/projects/events', { sub: 'support' })
  await subscribe('channels/team.web/events', { sub: 'support' })
  await subscribe('channels/team.web/events', { sub: MARKUP, team: 'web' })
  await subscribe('channels/online/events', { sub: 'tester' })
  await post('mutations/createIssue', sign({ sub: 'support' }), { input: { id: '3', project: '0', title: 'Denied' } })
  for (let i = 0; i < 400; i++) await post('channels/online/messages', key('backend'), { data: 'x'.repeat(60_000) })
}, SLOW)
afterAll(async () => {
  vi.unstubAllEnvs()
  for (const stream of streams) stream.destroy()
  await browser?.close()
  await server?.stop()
})

const shows = (page: Page) => expect.poll(() => page.innerText('main'), PATIENT)
const follow = (page: Page, name: string) => page.getByRole('link', { name, exact: true }).first().click()
const press = (page: Page, name: string) => page.getByRole('button', { name }).click()

async function open(url: string): Promise<Page> {
  const page = await browser.newPage()
  onTestFinished(() => page.close())
  page.setDefaultTimeout(PATIENT.timeout)
  page.on('dialog', (dialog) => dialog.accept())
  await page.goto(url)
  await page.evaluate(read('node_modules/axe-core/axe.min.js'))
  return page
}

async function signIn(page: Page, role: string): Promise<void> {
  await page.getByLabel('API key').fill(key(role))
  await page.keyboard.press('Enter')
}

/**
 * Checks a screen at a phone's width, and in a long run at two widths in both themes.
 * TIDEWIRE_SCREENSHOTS names a folder for images.
 */
async function inspect(page: Page, name: string): Promise<void> {
  await shows(page).not.toContain('Loading…')
  expect(await page.locator('img').count()).toBe(0)
  for (const [width, colorScheme] of LOOKS.slice(0, process.env.TIDEWIRE_TEST_LONG ? 4 : 1)) {
    await page.setViewportSize({ width, height: 600 })
    await page.emulateMedia({ colorScheme })
    const images = process.env.TIDEWIRE_SCREENSHOTS
    if (images) await page.screenshot({ path: join(images, `${name}-${width}-${colorScheme}.png`), fullPage: true })
    // A refresh can replace elements while axe reads them.
    await expect.poll(() => page.evaluate(async () => (await axe.run()).violations), PATIENT).toEqual([])
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(width)
  }
}

describe('the console', { timeout: SLOW }, () => {
  it('leads to a missing claim, a slow consumer and a missing index', async () => {
    const page = await open(`${server.url}/console`)
    await signIn(page, 'wrong')
    await shows(page).toContain('the API key is wrong')
    await signIn(page, 'backend')
    await shows(page).toContain('cannot use the console')
    await inspect(page, 'sign-in')
    await signIn(page, 'view')
    await shows(page).toMatch(/tester read too slowly from online.*Deliveries/s)

    await follow(page, 'CLAIM_MISSING')
    await shows(page).toMatch(/actor.claims.team == params.team\s+actor.claims.team is missing\s+params.team = "web"/)
    await press(page, 'Start trace')
    await shows(page).toContain('Recording')
    await subscribe('queries/labels/events', { sub: 'support' })
    await shows(page).toContain('subscribed labels')
    await inspect(page, 'actor')

    await follow(page, 'Overview')
    await follow(page, 'SLOW_CONSUMER')
    await shows(page).toMatch(/Actor tester.*slow.*online/s)
    await inspect(page, 'slow')
    await follow(page, 'online')
    await shows(page).toContain('Messages need a key with the read role')

    await follow(page, 'Queries')
    await shows(page).toContain('missing index')
    await inspect(page, 'queries')
    await follow(page, 'Overview')
    await follow(page, 'QUERY_WITHOUT_INDEX')
    await shows(page).toMatch(/Plan.*CREATE INDEX .* ON "comments"/s)
    await follow(page, 'Overview')
    await shows(page).toContain('QUERY_WITHOUT_INDEX')
    await inspect(page, 'overview')
    const fixes = new Set(await page.locator('pre').allInnerTexts())
    expect([...fixes].join()).not.toContain('ON "issues"') // The example lacks no index of its own.
    for (const fix of fixes) sql(fix)
    await shows(page).toMatch(/^Overview(?!.*(Loading|QUERY_WITHOUT_INDEX))/s)
  })

  it('tails, explains and acts, and shows markup as text', async () => {
    const page = await open(`${server.url}/console/#/channels/${encodeURIComponent(MARKUP)}`)
    await signIn(page, 'admin')
    await shows(page).toContain(`Channel ${MARKUP}`)
    await follow(page, 'Channels')
    await shows(page).toContain('team.web')
    await inspect(page, 'channels')
    await follow(page, 'team.web')
    await post('channels/team.web/messages', key('backend'), { data: MARKUP })
    await shows(page).toContain(`"data":"${MARKUP}"`)
    await inspect(page, 'channel')
    await press(page, 'Delete history')
    await shows(page).toMatch(/History deleted(?!.*"data").*subscribed/s)

    await follow(page, 'Connections')
    await shows(page).toContain('TOPIC_FORBIDDEN')
    await inspect(page, 'connections')
    await follow(page, MARKUP)
    await press(page, 'Disconnect actor')
    await shows(page).toContain('Not connected')

    await follow(page, 'Queries')
    await follow(page, 'issue')
    await page.getByLabel('Actor id').fill('{"id":"support"}')
    await page.getByLabel('Input').fill('{"id":"1"}')
    await page.getByLabel('Primary key').fill('"1"')
    await press(page, 'Explain')
    await press(page, 'Tail result')
    await shows(page).toMatch(/does not match.*"rows":\[\]/s)
    await inspect(page, 'query')

    await follow(page, 'Mutations')
    await shows(page).toMatch(/WRITE_FORBIDDEN.*issue\.visible: .*actor.id = "support".*row.project_id = "0"/s)
    await inspect(page, 'mutations')
    await follow(page, 'Operations')
    await shows(page).toMatch(/Nothing has taken over a second|on node/)
    await follow(page, 'Nodes')
    await shows(page).toContain('DELETE /v1/channels/team.web/messages')
    await inspect(page, 'nodes')
    await page.context().setOffline(true)
    await shows(page).toContain('This data may be out of date')
    await press(page, 'Sign out')
    await shows(page).toContain('API key')
  })

  it('says which result is expensive, why a row is missing, and who has changed it', async () => {
    const lead = { sub: 'lead' }
    await subscribe(`queries/issue/events?input=${encodeURIComponent(JSON.stringify({ id: MARKUP }))}`, lead)
    await post('mutations/createIssue', sign(lead), { input: { id: '4', project: '0', title: 'Allowed' } })
    const page = await open(`${server.url}/console/#/queries/issue`)
    await signIn(page, 'admin')
    await shows(page).toMatch(/Most expensive open results.* ms\s+\{"id":"1"\}\s+lead/s)
    await page.locator('li', { hasText: '{"id":"1"}' }).getByText('SQL').click()
    await shows(page).toMatch(/SELECT .*"id" = '1'/s)
    await inspect(page, 'results')

    await follow(page, 'lead')
    await shows(page).toContain(`issue {"id":"${MARKUP}"}`)
    await inspect(page, 'subscriptions')
    await page.locator('td', { hasText: MARKUP }).getByRole('link', { name: 'Explain a row' }).click()
    await expect.poll(() => page.getByLabel('Input').inputValue(), PATIENT).toBe(`{"id":"${MARKUP}"}`)
    await page.getByLabel('Primary key').fill('"4"')
    await press(page, 'Explain')
    await shows(page).toContain('does not match')
    await inspect(page, 'explained')
    await page.getByLabel('Input').fill('{"id":"4"}')
    await shows(page).not.toContain('does not match')
    await page.getByLabel('Primary key').fill('4')
    await press(page, 'Explain')
    await shows(page).toContain('The row is in the result')
    await page.getByLabel('Actor id').fill('{"id":""}')
    await press(page, 'Explain')
    await shows(page).toContain('guard rejects this actor')
    await inspect(page, 'guarded')

    await follow(page, 'Mutations')
    await page.getByLabel('Primary key').fill('5')
    await press(page, 'Find')
    await shows(page).toContain('None among the last')
    await page.getByLabel('Primary key').fill('4')
    await press(page, 'Find')
    await shows(page).toMatch(/Recently applied.*lead.*createIssue.*issue "4"/s)
    await inspect(page, 'applied')
  })

  it('lets a client with a fixed token return after its connection is closed', async () => {
    const client = createClient({
      url: `${server.url}/v1/socket`,
      token: sign({ sub: 'fixed' }),
      transports: ['stream'],
    })
    onTestFinished(() => client.close())
    client.channel('online').on('message', () => {})
    const statuses: string[] = []
    client.connection.subscribe(({ status }) => statuses.push(status))
    const page = await open(`${server.url}/console/#/actors/fixed`)
    await signIn(page, 'admin')
    await press(page, 'Close connection')
    await expect.poll(() => statuses.join(), PATIENT).toMatch(/connected,.*waiting,.*connected$/)
    await press(page, 'Disconnect actor')
    await expect.poll(() => statuses.at(-1), PATIENT).toBe('signed-out')
  })

  // It waits for a sample, which the node takes every five seconds.
  it.runIf(process.env.TIDEWIRE_TEST_LONG)('shows live endpoints once they are used', async () => {
    const page = await open(`${server.url}/console`)
    await signIn(page, 'admin')
    await shows(page).toContain('Deliveries/s')
    expect(await page.innerText('main')).not.toContain('Endpoint')

    const statements = [{ sql: 'SELECT * FROM users' }, { sql: 'SELECT plan_of(?)', params: ['lead'] }]
    const register = async () => JSON.parse(await post('tickets', key('backend'), { age_ms: 0, statements }))
    await expect.poll(async () => (await register()).whole, PATIENT).toHaveLength(1)
    await shows(page).toMatch(/ENDPOINT_TABLE_WHOLE\s+An endpoint reads \S*users .*select its rows by an equality/s)
    await shows(page).toMatch(/ENDPOINT_TIMED\s+Pages refetch .* plan_of.*Read those tables in the statement/s)

    await page.evaluate(() => location.assign('#/actors/visitor'))
    await press(page, 'Start trace')
    await shows(page).toContain('Recording')
    const client = createClient({
      url: `${server.url}/v1/socket`,
      token: sign({ sub: 'visitor' }),
      transports: ['stream'],
    })
    onTestFinished(() => client.close())
    const keyed = { age_ms: 0, statements: [{ sql: 'SELECT * FROM users WHERE id = ?', params: ['nobody'] }] }
    for (const { ticket } of [await register(), JSON.parse(await post('tickets', key('backend'), keyed))]) {
      onTestFinished(whenChanged(client, ticket, () => {}))
    }
    sql("UPDATE users SET name = 'Lead' WHERE id = 'lead'")
    await shows(page).toMatch(/\(no route\)\s+ticket.*changed \(ticket\).*subscribe \(ticket\)/s)
    expect(await page.locator('main a[href^="#/queries"]').count()).toBe(0)
    await inspect(page, 'tickets')
    await follow(page, 'Overview')
    await page.getByRole('img', { name: /^Endpoint signals\/s, peak (?!0$)/ }).waitFor()
    await shows(page).toContain('Endpoint lookups/s')
    await inspect(page, 'endpoints')
    await post('tickets', key('wrong'), keyed)
    await follow(page, 'Endpoints')
    await shows(page).toMatch(/the API key is wrong.*\(no route\).*by key \S*users/s)
    await shows(page).toMatch(/The time of [\d.]+ workers?.*About every 30 s/s)
    await inspect(page, 'routes')
  })

  it("shows the backend's share, and each route's cost and wait", async () => {
    const page = await open(`${server.url}/console`)
    const fix = 'Use a declared query.'
    const lists = {
      endpoints: [
        { name: '/reports/:id', tickets: 5210, signals: 4800, costMs: 850, waitMs: 12_400, reads: [] },
        { name: '/tasks', tickets: 1, signals: 0, costMs: 2.4, waitMs: 0, reads: [{ name: 'tasks', followed: 'key' }] },
      ],
      findings: [{ code: 'ENDPOINT_WAITS', severity: 'warning', subject: '/reports/:id', message: '', fix }],
      samples: [{ time: new Date(), values: { share: 0.25, period: 90 } }],
    }
    for (const name of ['endpoints', 'findings', 'samples'] as const) {
      await page.route(`**/v1/${name}`, (route) => route.fulfill({ json: { items: lists[name] } }))
    }
    await signIn(page, 'view')
    await follow(page, 'ENDPOINT_WAITS')
    await shows(page).toMatch(/The time of 0.25 workers.*About every 90 s/s)
    await shows(page).toContain(`viewers of /reports/:id have waited over 10 seconds for a change. ${fix}`)
    await shows(page).toMatch(/850 ms\s+12.4 s.*2.4 ms\s+–/s)
    await inspect(page, 'pace')
    lists.samples.push({ time: new Date(), values: { share: 0, period: 30 } })
    await shows(page).toMatch(/A fixed rate.*About every 30 s/s)
  })

  it('signs in once with a link, and explains a rejected token', async () => {
    const link = execFileSync(inject('binary'), ['console', '--url', server.url], {
      env: { TIDEWIRE_KEY: key('view') },
      encoding: 'utf8',
    }).trim()
    const page = await open(link)
    await shows(page).toContain('Overview')
    expect(page.url()).not.toContain('link=')
    await subscribe('channels/online/events', { sub: 'expired', exp: 86_400, iss: MARKUP })
    await follow(page, 'Connections')
    await follow(page, 'expired')
    await shows(page).toMatch(/Actor expired.*unverified.*expired.*<img src=x>.*token.exp = 86400 \(1970-01-02/s)
    await inspect(page, 'token')
    await follow(page, 'Connections')
    await page.locator('a[href^="#/connections/"]').first().click()
    await shows(page).toMatch(/^Connection .*Trace/s)
    await inspect(page, 'connection')

    const partial = { items: [], partial: true, nodes: { asked: 3, answered: 2 } }
    await page.route(/\/v1\/channels\?/, (route) => route.fulfill({ json: partial }))
    await follow(page, 'Channels')
    await shows(page).toContain('Partial result: 2 of 3 nodes replied')
    await inspect(page, 'partial')

    const second = await open(`${server.url}/console/`)
    await shows(second).toContain('API key')
    await second.evaluate((href) => void setTimeout(() => location.assign(href)), link)
    await second.getByText(/the link (was already used|has expired)/).waitFor()
  })

  it('needs no key in development', async () => {
    const port = await freePort()
    const dev = spawn(inject('binary'), ['dev', '--no-open', '--port', String(port)], {
      cwd: mkdtempSync(join(folder, 'dev-')),
      stdio: 'ignore',
    })
    onTestFinished(() => void dev.kill('SIGKILL'))
    await vi.waitFor(() => fetch(`http://127.0.0.1:${port}/healthz`), PATIENT)
    await shows(await open(`http://127.0.0.1:${port}/console/`)).toContain('No problems found')
  })
})
