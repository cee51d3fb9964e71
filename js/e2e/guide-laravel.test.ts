// Follows the guide "Laravel" in e2e/locked/laravel, under `artisan serve` with its one worker. CI
// runs the first two cases on SQLite, and a long run all of them on MySQL.
import { type ChildProcess, execFile, execFileSync, execSync } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import type { Browser, BrowserContext, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { LONG } from '../test/support/settings.js'
import { launch, record, screenshot, screenshotFolder, troubles } from './browser.js'
import { blocksOf, GuideApp } from './guide-app.js'
import { installLocked, unpackTidewire } from './locked.js'
import { freePort, until } from './server.js'
import { pack } from './starter.js'

const repository = (path: string) => fileURLToPath(new URL(`../../${path}`, import.meta.url))
const app = new GuideApp()
const { folder } = app
const shell = (command: string) =>
  execSync(command, { cwd: folder, env: { ...app.env, COMPOSER_ALLOW_SUPERUSER: '1' }, stdio: 'pipe' })

let browser: Browser
let url: string
let tidewireUrl: string
let startTidewire: () => Promise<ChildProcess>
let tidewire: ChildProcess

/** Runs PHP in the application, and returns what it returns. */
async function php(code: string): Promise<unknown> {
  const { stdout } = await promisify(execFile)('php', ['artisan', 'evaluate', code], { cwd: folder })
  return JSON.parse(stdout)
}

/** Starts MySQL with an empty database, and returns its variables. */
async function startMysql(): Promise<string> {
  const bin = execFileSync(repository('scripts/install-conda'), ['mysql-8.4'], { encoding: 'utf8' }).trim()
  const port = await freePort()
  const data = join(folder, 'mysql')
  mkdirSync(data)
  app.spawn(`env -C ${data} ${repository('scripts/start-mysql')} ${port}`, { TIDEWIRE_TEST_MYSQLD: `${bin}/mysqld` })
  const create = `(new PDO('mysql:host=127.0.0.1;port=${port}', 'root'))->exec('CREATE DATABASE app');`
  await until('MySQL', () => promisify(execFile)('php', ['-r', create]).then(Boolean, () => false), 300_000)
  return `DB_CONNECTION=mysql\nDB_PORT=${port}\nDB_DATABASE=app\n`
}

beforeAll(async () => {
  const [appPort, port] = [await freePort(), await freePort()]
  url = `http://localhost:${appPort}`
  tidewireUrl = `http://127.0.0.1:${port}`
  const blocks = blocksOf('laravel', appPort, port)

  installLocked('laravel', folder, '--legacy-peer-deps')
  unpackTidewire(folder, pack())
  shell('mkdir config public storage bootstrap/cache && touch database/database.sqlite')
  for (const key of ['app', 'auth', 'broadcasting', 'cache', 'database', 'logging', 'queue', 'session', 'view']) {
    const text = `<?php return (require __DIR__.'/../bootstrap/settings.php')['${key}'];`
    writeFileSync(join(folder, `config/${key}.php`), text)
  }
  const database = LONG ? await startMysql() : 'DB_CONNECTION=sqlite\n'
  writeFileSync(join(folder, '.env'), `${database}${blocks('dotenv').join('')}TIDEWIRE_URL=http://127.0.0.1:${port}`)

  const [addRepository = '', install, init, dev] = blocks('sh').join('').split('\n')
  shell(`${addRepository.replace('../tidewire/php', repository('php'))} && ${install}`)
  shell(`php artisan migrate --force && ${init}`)
  for (const diff of blocks('diff')) app.apply(diff)
  shell('php artisan config:cache && php artisan route:cache')
  await build({
    entryPoints: [join(folder, 'resources/js/pages.js')],
    outfile: join(folder, 'public/app.js'),
    nodePaths: [repository('js/node_modules')],
    define: { 'import.meta.env': '{}' },
    bundle: true,
    format: 'esm',
  })
  await app.start(`php artisan serve --port ${appPort}`, url)
  startTidewire = () => app.start(`${dev} --no-open --port ${port}`, `http://127.0.0.1:${port}/readyz`)
  tidewire = await startTidewire()
  browser = await launch()
}, 600_000)

afterEach(async ({ task }) => {
  if (task.result?.state === 'fail') console.log(String(shell('grep -s ERROR laravel.log || true')))
  for (const context of browser.contexts()) await context.close()
  await php(`DB::table('tasks')->delete(); DB::table('sessions')->delete(); cache()->flush(); ${RESTORE}`)
})

afterAll(async () => {
  await browser?.close()
  await app.stopAll()
})

const REMOVE = `DB::table('team_user')->where('user_id', 2)->delete()`
const RESTORE = `DB::table('team_user')->insertOrIgnore(['team_id' => 1, 'user_id' => 2])`
const addTask = (title: string) => php(`DB::table('tasks')->insert(['team_id' => 1, 'title' => '${title}'])`)
const moderateBob = (way: string) => php(`cache()->forever('moderation.2', '${way}')`)
const say = (channel: string, text: string) => `event(new App\\Events\\Said('${channel}', "${text}"))`

async function signIn(name?: string): Promise<BrowserContext> {
  const context = await browser.newContext({ baseURL: url, viewport: { width: 480, height: 200 } })
  if (name) await context.request.get(`/login/${name}`)
  return context
}

async function open(context: BrowserContext, path = '/') {
  const tab = await context.newPage()
  const problems = troubles(tab)
  const frames = record(tab)
  await tab.goto(path)
  return Object.assign(tab, { problems, frames })
}

/** Opens the list in each of the five ways. */
async function openLists(context: BrowserContext) {
  const json = await open(context)
  await json.evaluate(`follow('/api/tasks', show)`)
  const lists = []
  for (const path of ['/tasks', '/livewire', '/inertia', '/page']) lists.push(await open(context, path))
  return [...lists, json]
}

const shows = (tab: Page, ...titles: string[]) =>
  expect.poll(() => tab.locator('li').allInnerTexts(), { message: tab.url() }).toEqual(titles)
const heard = (tab: Page) => tab.evaluate<unknown[]>('heard')
const hears = (tab: Page, ...all: unknown[]) => expect.poll(() => heard(tab)).toEqual(all)

/** Collects the texts of a channel's events. Returns "subscribed", or the code of a refusal. */
const listen = (tab: Page, channel: string) =>
  tab.evaluate<string>(`new Promise((resolve) => Echo.${channel}.listen('Said', ({ text }) => heard.push(text))
    .subscribed(() => resolve('subscribed')).error((error) => resolve(error.code)))`)

const statusOf = (tab: Page, channel: string) =>
  expect.poll(() => tab.evaluate(`client.channel('${channel}').state.getSnapshot().status`))

const readSecret = () => /TIDEWIRE_SECRET="(.+)"/.exec(readFileSync(join(folder, '.env'), 'utf8'))?.[1] ?? ''

/** Sends questions to the package's route, as Tidewire would have done `age` seconds ago. */
function askLaravel(ask: object[], key = readSecret(), age = 0): Promise<Response> {
  const [body, time] = [JSON.stringify({ ask }), String(Math.round(Date.now() / 1000) - age)]
  const signature = `v1,${createHmac('sha256', key).update(`a.${time}.${body}`).digest('base64')}`
  const headers = { 'Webhook-Id': 'a', 'Webhook-Timestamp': time, 'Webhook-Signature': signature }
  return fetch(`${url}/tidewire`, { method: 'POST', headers: { ...headers, Accept: 'application/json' }, body })
}

it('a change reaches pages of each kind, and an event reaches the others', async () => {
  const [ann, bob] = [await open(await signIn('ann')), await signIn('bob')]
  const lists = await openLists(bob)
  // On a busy machine, a page may get its first ticket only with a later fetch.
  for (const { frames } of lists) await expect.poll(() => frames.sent.some(({ ticket }) => ticket)).toBe(true)
  await addTask('Buy rope')
  for (const tab of lists) await shows(tab, 'Buy rope')
  await addTask('Mend nets')
  for (const [index, tab] of lists.entries()) {
    await shows(tab, 'Buy rope', 'Mend nets')
    // A page without tickets would poll, and show the same.
    expect(tab.frames.received.map(({ type }) => type)).toContain('changed')
    expect(tab.problems).toEqual([])
    await screenshot(tab, { path: `${screenshotFolder('laravel')}/${index}.png` })
  }
  const { key } = await (await fetch(`${tidewireUrl}/dev.json`)).json()
  const routes = await fetch(`${tidewireUrl}/v1/endpoints`, { headers: { Authorization: `Bearer ${key}` } })
  const names = (await routes.json()).items.map(({ name }: { name: string }) => name)
  expect(names).toEqual(expect.arrayContaining(['/api/tasks', '/inertia', '/livewire/tasks', '/page', '/tasks']))

  const other = await open(bob)
  for (const tab of [ann, other]) expect(await listen(tab, `private('team.1')`)).toBe('subscribed')
  const headers = { 'X-Socket-ID': await ann.evaluate<string>('Echo.socketId()') }
  await ann.request.post('/say', { headers, data: { channel: 'private-team.1', text: 'to others' } })
  await php(say('private-team.1', 'to all'))
  await hears(other, 'to others', 'to all')
  await hears(ann, 'to all')
})

it("the application's middleware and session decide about a channel", async () => {
  const [ann, bob] = [await open(await signIn('ann')), await open(await signIn('bob'))]
  await moderateBob('abort')
  expect.soft(await listen(bob, `private('team.1')`)).toBe('TOPIC_FORBIDDEN')

  await ann.request.post('/tenant/acme')
  expect.soft(await listen(ann, `private('tenant.acme')`)).toBe('subscribed')
  expect.soft(await listen(ann, `private('tenant.other')`)).toBe('TOPIC_FORBIDDEN')
  // The browser also has a "remember me" cookie, which would outlast a logout.
  expect.soft(await listen(ann, `private('cookies')`)).toBe('subscribed')
})

describe.runIf(LONG)('in a long run', () => {
  it.each(['abort', 'page', 'logout'])('a suspended member loses an open channel: %s', async (way) => {
    const [ann, bob] = [await open(await signIn('ann')), await open(await signIn('bob'))]
    for (const tab of [ann, bob]) expect(await listen(tab, `private('team.1')`)).toBe('subscribed')
    await moderateBob(way)
    await php('Tidewire::reauthorize(2)')
    await statusOf(bob, 'private-team.1').toBe('refused')
    await php(say('private-team.1', 'secret'))
    await hears(ann, 'secret')
    expect(await heard(bob)).toEqual([])
  })

  it('a throttle delays a subscription, and does not refuse it', async () => {
    const bob = await open(await signIn('bob'))
    await moderateBob('throttle')
    await bob.evaluate(`void Echo.private('team.1')`)
    await expect.poll(() => bob.frames.received.map(({ code }) => code)).toContain('GUARD_FAILED')
    await php('cache()->flush()')
    await statusOf(bob, 'private-team.1').toBe('live')
  })

  it('a removed member gets 0 of 200 events, and a restored one gets the next', async () => {
    const [ann, bob] = [await open(await signIn('ann')), await open(await signIn('bob'))]
    const list = await open(bob.context(), '/tasks')
    for (const tab of [ann, bob]) expect(await listen(tab, `private('team.1')`)).toBe('subscribed')
    await php(`${REMOVE}; for ($i = 0; $i < 200; $i++) ${say('private-team.1', '$i')}`)
    await expect.poll(async () => (await heard(ann)).length).toBe(200)
    await statusOf(bob, 'private-team.1').toBe('refused')
    await expect.poll(() => list.title()).toBe('Forbidden')

    await php(RESTORE)
    await statusOf(bob, 'private-team.1').toBe('live')
    await php(say('private-team.1', 'welcome back'))
    await hears(bob, 'welcome back')
  })

  it('a member who opens a channel while removed gets it when restored', async () => {
    const bob = await open(await signIn('bob'))
    await php(REMOVE)
    expect(await listen(bob, `private('team.1')`)).toBe('TOPIC_FORBIDDEN')
    await php(RESTORE)
    await statusOf(bob, 'private-team.1').toBe('live')
  })

  it('an open tab neither renews a session nor consumes a flash message', async () => {
    const bob = await signIn('bob')
    const lists = await openLists(bob)
    await bob.request.post('/flash')
    const idle = `DB::table('sessions')->where('user_id', 2)`
    const before = await php(`${idle}->update(['last_activity' => time() - 6000]); return ${idle}->get()`)
    expect(before).toHaveLength(1)
    await addTask('Buy rope')
    for (const tab of lists) await shows(tab, 'Buy rope')
    await lists[0]?.evaluate('client.signIn()')
    expect(await listen(lists[0] as Page, `private('team.1')`)).toBe('subscribed')
    expect(await php(`return ${idle}->get()`)).toEqual(before)
    expect(await (await bob.request.get('/flash')).text()).toBe('Saved')

    // The header does not keep a request that acts from saving its session.
    await bob.request.post('/flash', { headers: { 'Tidewire-Live': '1' } })
    expect(await (await bob.request.get('/flash')).text()).toBe('Saved')
  })

  it('a ticket follows neither the session nor the cache, and needs no timer', async () => {
    const bob = await signIn('bob')
    await addTask('Buy rope')
    const trace = `$trace = app()->instance(Tidewire\\Trace::class, new Tidewire\\Trace);
      app('session')->start(); app('session')->save(); cache()->add('a', 1, 9); cache()->increment('a');
      DB::table('tasks')->where('title', "\\xff")->orWhere('created_at', new DateTime('2030-01-02'))->get();
      DB::connection('sqlite')->select('select 1');
      return array_map('json_decode', array_keys((fn () => $this->statements)->call($trace)))`
    expect(await php(trace)).toEqual([
      { sql: expect.stringContaining('`tasks`'), params: [{}, '2030-01-02 00:00:00'] },
      { sql: '' },
    ])

    const keyed = `$trace = app()->instance(Tidewire\\Trace::class, new Tidewire\\Trace);
      App\\Models\\User::find(2)->isIn(1); App\\Models\\Task::where('team_id', 1)->latest()->limit(9)->get();
      $statements = array_map('json_decode', array_keys((fn () => $this->statements)->call($trace)));
      return Tidewire::post('tickets', json_encode(['age_ms' => 0, 'statements' => $statements]))`
    expect(await php(keyed)).toMatchObject({ whole: [], timed: [] })

    const live = (await bob.request.get('/api/tasks', { headers: { 'Tidewire-Live': '1' } })).headers()
    expect(live).toMatchObject({ 'tidewire-ticket': expect.stringMatching(/^[\w-]+$/) })
    expect(live['cache-control']).toContain('no-store')
    expect(live).not.toHaveProperty('cdn-cache-control')
    expect((await bob.request.get('/api/tasks')).headers()).toMatchObject({ vary: 'Tidewire-Live' })
    const refused = await fetch(`${url}/api/tasks`, { headers: { 'Tidewire-Live': '1' } })
    expect([refused.status, refused.headers.get('Tidewire-Ticket')]).toEqual([403, null])
  })

  it('channels.php decides, and guests only listen to public channels', async () => {
    const [ann, guest] = [await open(await signIn('ann')), await open(await signIn())]
    for (const channel of ['team.2', 'App.Models.User.2', 'admins', 'undeclared']) {
      expect(await listen(ann, `private('${channel}')`), channel).toBe('TOPIC_FORBIDDEN')
    }
    expect(await listen(guest, `private('App.Models.User.1')`)).toBe('TOPIC_FORBIDDEN')
    for (const tab of [ann, guest]) {
      expect(await listen(tab, `channel('news')`)).toBe('subscribed')
      const whisper = `client.channel('news').publish({ event: 'client-a' }).catch((error) => error.code)`
      expect(await tab.evaluate(whisper)).toBe('TOPIC_FORBIDDEN')
    }
    await php(say('news', 'hello'))
    await hears(guest, 'hello')
  })

  it('presence and whispers work, and a member cannot imitate the backend', async () => {
    const [ann, bob] = [await open(await signIn('ann')), await open(await signIn('bob'))]
    const join = `void Echo.join('team.1').here((all) => heard.push(all.map(({ name }) => name).join()))
      .joining(({ name }) => heard.push('+' + name)).leaving(({ name }) => heard.push('-' + name))
      .listen('Said', () => heard.push('forged'))
      .listenForWhisper('typing', (data, from) => heard.push(from.user_id + data.text))`
    await ann.evaluate(join)
    await hears(ann, 'ann')
    await bob.evaluate(join)
    await hears(ann, 'ann', '+bob')
    for (const message of [null, { event: 'App\\Events\\Said', data: {} }, { event: 'joining', data: {} }]) {
      await bob.evaluate(`client.channel('presence-team.1').publish(${JSON.stringify(message)})`)
    }
    await bob.evaluate(`void new Proxy(Echo.join('team.1'), {}).whisper('typing', { text: ' types' })`)
    await hears(ann, 'ann', '+bob', '2 types')
    await hears(bob, 'ann,bob')
    await bob.evaluate(`Echo.leave('team.1')`)
    await hears(ann, 'ann', '+bob', '2 types', '-bob')
    expect(ann.problems).toEqual([])
  })

  it('queued notifications and model events arrive, and so do events for the hooks', async () => {
    const ann = await open(await signIn('ann'))
    await ann.evaluate(`mountHooks()
      Echo.private('App.Models.User.1').notification(({ text }) => heard.push(text))
      void Echo.private('team.1').listen('.TaskCreated', ({ model }) => heard.push(model.title))`)
    for (const channel of ['private-team.1', 'private-App.Models.User.1']) await statusOf(ann, channel).toBe('live')
    await expect.poll(() => ann.locator('p').allInnerTexts()).toEqual(['connected', 'connected'])
    await php(`App\\Models\\User::find(1)->notify(new App\\Reminder);
      App\\Models\\Task::create(['team_id' => 1, 'title' => 'Buy rope']); ${say('private-team.1', 'hi')}`)
    shell('php artisan queue:work --stop-when-empty --sleep 0')
    await expect.poll(async () => (await heard(ann)).sort()).toEqual(['Buy rope', 'due', 'react hi', 'vue hi'])
  })

  it('a logout ends only its own session, at once, and a login resumes the channel', async () => {
    const [laptop, phone] = [await open(await signIn('bob')), await open(await signIn('bob'))]
    for (const tab of [laptop, phone]) await listen(tab, `private('team.1')`)
    await listen(laptop, `channel('news')`)
    // The cookies of the laptop's handshake still have a valid "remember me".
    await laptop.request.post('/logout')
    await phone.request.post('/say', { data: { channel: 'private-team.1', text: 'secret' } })
    await hears(phone, 'secret')
    await statusOf(laptop, 'private-team.1').toBe('refused')
    await statusOf(laptop, 'news').toBe('live')

    await laptop.request.get('/login/bob')
    await laptop.evaluate(`document.dispatchEvent(new Event('livewire:navigated'))`)
    await statusOf(laptop, 'private-team.1').toBe('live')
    await php(say('private-team.1', 'again'))
    await hears(laptop, 'again')

    await laptop.request.post('/logout-others')
    await php(say('private-team.1', 'alone'))
    await hears(laptop, 'again', 'alone')
    await statusOf(phone, 'private-team.1').toBe('refused')
    await hears(phone, 'secret', 'again')
  })

  it('the page of an expired session shows the refusal, and starts a new session', async () => {
    const bob = await signIn('bob')
    await bob.clearCookies({ name: /^remember/ })
    const list = await open(bob, '/tasks')
    await php(`DB::table('sessions')->update(['last_activity' => time() - 8000])`)
    const refetch = await bob.request.get('/', { headers: { 'Tidewire-Live': '1' } })
    expect(refetch.headers()['set-cookie']).toContain('laravel_session')
    await addTask('Buy rope')
    await expect.poll(() => list.title()).toBe('Forbidden')
  })

  it('the route needs a current signature, and a secret', async () => {
    const ask = async (key: string, age: number) => (await askLaravel([], key, age)).status
    const secret = readSecret()
    expect([await ask(secret, 0), await ask(secret, 600), await ask('another', 0)]).toEqual([200, 401, 401])
    shell('TIDEWIRE_SECRET= php artisan config:cache')
    const status = await ask('', 0)
    shell('php artisan config:cache')
    expect(status).toBe(401)
  })

  it('a request has one private channel, which needs a session', async () => {
    const about = (channel: string) => ({ id: channel, type: 'subscribe', channel, actor: { id: '1' } })
    const mixed = await askLaravel([about('news'), about('private-team.1')])
    expect(await mixed.json()).toMatchObject({ answers: [{ allow: ['subscribe'] }, { refuse: 'UNAUTHENTICATED' }] })
    expect((await askLaravel([about('private-team.1'), about('presence-team.1')])).status).toBe(413)
  })

  it('many subscriptions at once are each decided for their own session', async () => {
    const tabs = [await open(await signIn('ann')), await open(await signIn('bob'))]
    const channels = Array.from({ length: 24 }, (_, index) => `private('App.Models.User.${index + 1}')`)
    const results = await Promise.all(tabs.map((tab) => Promise.all(channels.map((name) => listen(tab, name)))))
    const admitted = results.map((all) => all.flatMap((result, index) => (result === 'subscribed' ? [index + 1] : [])))
    expect(admitted).toEqual([[1], [2]])
  })

  it('the route for Echo can have another path and a CSRF check, and a missing one is named', async () => {
    const file = join(folder, 'config/tidewire.php')
    function configure(settings: string): void {
      writeFileSync(file, `<?php return [${settings}];`)
      shell('php artisan config:cache')
    }
    onTestFinished(() => configure(''))
    const ann = await open(await signIn('ann'))
    configure(`'auth_endpoint' => '/own/auth'`)
    expect(await listen(ann, `private('team.1')`)).toBe('subscribed')
    configure(`'auth_endpoint' => '/missing'`)
    expect(await listen(ann, `private('App.Models.User.1')`)).toBe('TOPIC_FORBIDDEN')
    expect(ann.frames.received.map(({ reason }) => reason)).toContain('NO_AUTH_ROUTE')
  })

  it('pages load while Tidewire is down, and catch up', async () => {
    await app.stop(tidewire)
    const ann = await signIn('ann')
    const lists = await openLists(ann)
    expect(await lists[0]?.getAttribute('ul', 'data-tidewire')).toBe('none')
    expect((await ann.request.post('/say', { data: { channel: 'news', text: 'lost' } })).status()).toBe(200)
    expect((await (await signIn('bob')).request.post('/logout')).status()).toBe(200)
    await addTask('Buy rope')
    tidewire = await startTidewire()
    for (const tab of lists) await shows(tab, 'Buy rope')
  })
})
