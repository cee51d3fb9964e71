// Ann's session has ended without `signOut`, and somebody uses her browser.
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { ClientOptions } from '../../src/index.js'
import { type LocalOptions, local } from '../../src/local/index.js'
import { Device, editIssue, endFakeTimers, issues, type Tab } from '../support/device.js'

beforeEach(() => {
  vi.useFakeTimers()
  vi.spyOn(console, 'warn').mockImplementation(() => {})
})
afterEach(async () => {
  await endFakeTimers()
  vi.restoreAllMocks()
})

type Login = (user: string) => Partial<ClientOptions>

const jwt = (claims: object) => `header.${btoa(JSON.stringify(claims))}.signature`
const cookies: Login = () => ({ token: undefined, cookies: true })
const opaque: Login = (user) => ({ token: async () => user })
const signed: Login = (sub) => ({ token: async () => jwt({ sub }) })
const logins = { cookies, opaque, signed }

async function annsBrowser(login: Login, prefix = '') {
  const device = new Device()
  function open(user: string, network: Tab['network'], options: LocalOptions = {}) {
    device.welcome = { actor: prefix + user, identity: 'org:1' }
    return Object.assign(device.open(options, login(user)), { network })
  }
  /** Opens a page, which may write, and closes it. Returns the codes of its failed writes. */
  async function visit(user: string, network: Tab['network'], writes = false, options: LocalOptions = {}) {
    const tab = open(user, network, options)
    tab.watch(issues({ project: 0 }))
    if (writes) tab.client.mutate(editIssue({ id: 0, state: 1 }))
    await device.run(2000)
    const codes = failedIn(tab).map(({ error }) => error.code)
    await tab.close()
    return codes
  }
  await visit('ann', 'up')
  return { device, open, visit }
}

const failedIn = ({ client }: Tab) => local.outbox(client).getSnapshot().failed

it("with cookies, a closed page's write waits in failed until it is retried", async () => {
  const { device, open, visit } = await annsBrowser(cookies)
  await visit('bob', 'down', true)
  const ann = open('ann', 'up')
  ann.client.connect()
  await device.run()
  expect(device.applied).toEqual([])
  expect(failedIn(ann)).toMatchObject([{ error: { code: 'IDENTITY_CHANGED' } }])
  failedIn(ann)[0]?.retry()
  await device.run()
  expect(device.applied).toHaveLength(1)
})

it.each([
  ['cookies', { user: 'ann' }],
  ['opaque', {}],
  ['signed', {}],
] as const)("Ann's next page sends her offline write: %s, %j", async (login, options) => {
  const { device, visit } = await annsBrowser(logins[login])
  await visit('ann', 'down', true, options)
  expect(await visit('ann', 'up', false, options)).toEqual([])
  expect(device.applied).toHaveLength(1)
})

it.each([
  ['ann', 1, []],
  ['bob', 0, ['IDENTITY_CHANGED']],
])('with cookies, a page that stays open sends its write only as the assumed user: %s', async (user, sent, codes) => {
  const { device, open, visit } = await annsBrowser(cookies)
  const tab = open(user, 'down')
  tab.client.mutate(editIssue({ id: 0, state: 1 }))
  await device.run()
  tab.network = 'up'
  await device.run(5000)
  await tab.close()
  expect(await visit('ann', 'up')).toEqual(codes)
  expect(device.applied).toHaveLength(sent)
})

it('a write fails if the server next names another user, on a later page', async () => {
  const { device, visit } = await annsBrowser(opaque)
  await visit('bob', 'down', true)
  await visit('bob', 'up')
  expect(await visit('ann', 'up')).toEqual(['IDENTITY_CHANGED'])
  expect(device.applied).toEqual([])
})

it.each([
  ['', true],
  ['', false],
  ['google:', true],
])("a write is stored for the token's subject: prefix %j, onLine %s", async (prefix, onLine) => {
  const { device, visit } = await annsBrowser(signed, prefix)
  vi.stubGlobal('navigator', { onLine })
  await visit('bob', 'down', true)
  vi.stubGlobal('navigator', { onLine: true })
  expect(await visit('ann', 'up')).toEqual([])
  expect(device.applied).toEqual([])
  await visit('bob', 'up')
  expect(device.applied).toHaveLength(1)
})

it.each([
  ['cookies', 'bob', 'silent', {}, [0, 6]],
  ['cookies', 'ann', 'down', {}, [6, 6]],
  ['cookies', 'ann', 'silent', { user: 'ann' }, [6, 6]],
  ['cookies', 'bob', 'down', { user: 'bob' }, [0, 0]],
  ['signed', 'ann', 'silent', {}, [6, 6]],
  ['signed', 'bob', 'silent', {}, [0, 0]],
  ['signed', 'bob', 'down', {}, [0, 0]],
] as const)("Ann's rows before and after a second: %s, %s, %s, %j", async (login, user, network, options, want) => {
  const { device, open } = await annsBrowser(logins[login])
  const { rows } = open(user, network, options).watch(issues({ project: 0 }))
  await device.run(900)
  const early = rows().length
  await device.run(200)
  expect([early, rows().length]).toEqual(want)
})

it("Ann's rows go when a late token names Bob", async () => {
  const late = () => new Promise<string>((resolve) => setTimeout(resolve, 1500, jwt({ sub: 'bob' })))
  const { device, open } = await annsBrowser((user) => (user === 'ann' ? signed(user) : { token: late }))
  const { rows } = open('bob', 'silent').watch(issues({ project: 0 }))
  await device.run(1200)
  expect(rows()).toHaveLength(6)
  await device.run(400)
  expect(rows()).toEqual([])
})
