import type { Browser, Page } from 'playwright-core'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { launch, record, recordTexts } from './browser.js'
import { Fixture } from './fixture.js'
import { Proxy } from './proxy.js'
import { DemoServer } from './server.js'
import { Window } from './window.js'
import { expectFast, LONG } from '../test/support/settings.js'

let browser: Browser
let server: DemoServer
let proxy: Proxy
let fixture: Fixture | undefined

beforeAll(async () => {
  ;[browser, server] = await Promise.all([launch(), DemoServer.start()])
})
afterAll(async () => {
  await browser?.close()
  await server?.stop()
})
beforeEach(async () => {
  proxy = await Proxy.start(server.url)
})
afterEach(async () => {
  for (const context of browser.contexts()) await context.close()
  fixture?.stop()
  proxy.stop()
})

interface Probe {
  readonly states: readonly string[]
  readonly messages: readonly unknown[]
  readonly tokens: number
  publish(data: unknown): Promise<void>
}

const read = <K extends keyof Probe>(page: Page, member: K): Promise<Probe[K]> => page.evaluate((member) => (window as unknown as { probe: Probe }).probe[member], member as 'states') as Promise<Probe[K]>
const publish = (page: Page, data: unknown) => page.evaluate((data) => (window as unknown as { probe: Probe }).probe.publish(data), data)
const lastState = async (page: Page) => (await read(page, 'states')).at(-1)
const poll = (check: () => unknown, timeout = 60_000) => expect.poll(check, { timeout })

/** A client with options of its own, on a page whose network is the proxy. */
async function probe(options: Readonly<Record<string, unknown>>, nextToken = (_index: number) => server.token('guest-probe', 600_000)): Promise<{ page: Page; log: ReturnType<typeof record> }> {
  fixture = await Fixture.serve(proxy.url, 'probe.ts', { globals: { options } })
  const page = await (await browser.newContext()).newPage()
  const log = record(page)
  await page.exposeFunction('nextToken', nextToken)
  await page.goto(fixture.url)
  await poll(() => lastState(page)).toBe('connected')
  return { page, log }
}

describe('the network', () => {
  // Shows S32 and P31.
  it('half-open: noticed after two silent heartbeats and healed, on the 1st to the 4th outage alike', async () => {
    const { page } = await probe({ heartbeatMs: 400 })
    for (let outage = 1; outage <= 4; outage++) {
      const before = (await read(page, 'states')).length
      proxy.darken()
      proxy.lighten()
      const since = Date.now()
      await poll(async () => (await read(page, 'states')).slice(before)).toContain('waiting SERVER_SILENT')
      expectFast(Date.now() - since, 400 * 3 + 1500)
      await poll(() => lastState(page)).toBe('connected')
      await poll(async () => {
        await publish(page, outage)
        return (await read(page, 'messages')).at(-1)
      }).toBe(outage)
    }
  })

  // Shows P31 and P32.
  it('offline and online again: the page probes at once, and is connected within 4 s although its heartbeat is far', async () => {
    const { page } = await probe({ heartbeatMs: 120_000 })
    proxy.darken()
    await page.context().setOffline(true)
    await poll(() => page.evaluate(() => navigator.onLine)).toBe(false)
    proxy.lighten()
    const since = Date.now()
    await page.context().setOffline(false)
    await poll(async () => (await read(page, 'states')).filter((state) => state === 'connected').length).toBe(2)
    expectFast(Date.now() - since, 4000)
    await publish(page, 'after')
    await poll(() => read(page, 'messages')).toEqual(['after'])
  })

  // Shows P45.
  it('a short token is renewed in place: one connection, no gap, one refresh at a time', async () => {
    const { page, log } = await probe({}, (index) => server.token('guest-short', index < 2 ? 5000 : 600_000))
    await poll(() => log.received.filter(({ type }) => type === 'authenticated')).toHaveLength(2)
    expect(log.sent.filter(({ type }) => type === 'auth')).toHaveLength(2)
    expect(await read(page, 'tokens')).toBe(3)
    await publish(page, 'still here')
    await poll(() => read(page, 'messages')).toEqual(['still here'])
    expect(log.sockets).toEqual([{ closed: false }])
    expect(await read(page, 'states')).toEqual(['idle', 'connecting', 'connected'])
  })

  // Shows P45.
  it.runIf(LONG)('a fixed token that has expired stops the client with the reason, after a few dials at most', async () => {
    const { page } = await probe({ token: server.token('guest-fixed', 3000) })
    // The server looks at grants every 30 s.
    await poll(() => lastState(page), 50_000).toBe('signed-out SOCKET_UNAUTHENTICATED')
    expect((await read(page, 'states')).length).toBeLessThanOrEqual(6)
  }, 60_000)

  // Shows P23.
  it('a cut of the network: the other sees nobody leave or join, and the same session comes back', async () => {
    const other = await Window.open(await browser.newContext(), server, { room: 'cut' })
    const window = await Window.open(await browser.newContext(), { url: proxy.url } as DemoServer, { room: 'cut' })
    const [name, session] = [await window.name, await window.session]
    await other.sees(`${name} joined`)
    await other.page.evaluate(() => {
      const seen: string[] = []
      Object.assign(window, { seen })
      new MutationObserver(() => seen.push([...document.querySelectorAll('.person .name')].map((row) => row.textContent).join())).observe(document.querySelector('#people') as Element, { childList: true })
    })
    await window.point(0.4, 0.4)
    await other.cursor(session).waitFor({ state: 'attached' })
    // Noted, not looked for: with a short delay the page waits for less than a look takes.
    await window.page.evaluate(() => {
      const states: string[] = []
      Object.assign(globalThis, { states })
      new MutationObserver(() => states.push(document.documentElement.dataset['connection'] ?? '')).observe(document.documentElement, { attributeFilter: ['data-connection'] })
    })
    const states = () => window.page.evaluate(() => (globalThis as unknown as { states: string[] }).states.length)
    for (let cut = 1; cut <= 3; cut++) {
      const before = await states()
      proxy.cut()
      await poll(async () => (await states()) > before).toBe(true)
      await window.inRoom()
      // Another place each time: what it shows is new.
      await window.point(0.1 * cut, 0.7)
      await poll(() => other.place(session)).toMatchObject({ x: expect.closeTo(0.1 * cut, 2) })
    }
    expect(await window.session).toBe(session)
    expect(await other.page.evaluate(() => (window as unknown as { seen: string[] }).seen)).toEqual([])
    expect((await other.feed()).filter((entry) => entry.startsWith(name))).toEqual([`${name} joined`])
    expect(await window.feed()).toEqual(['You joined 1 other.'])
  })

  // Shows S32.
  it('the demo shows a server that went silent, and comes back by itself', async () => {
    const window = await Window.open(await browser.newContext(), { url: proxy.url } as DemoServer, { room: 'silent' })
    // The reason shows only during the random backoff, which polling can miss.
    const reasons = await recordTexts(window.page.locator('#reason'))
    proxy.darken()
    proxy.lighten()
    await window.page.evaluate(() => dispatchEvent(new Event('online'))) // which makes it ask, and nobody answers
    await poll(reasons).toContain('The server went silent.')
    await window.inRoom()
    expect(await window.feed()).toEqual(['You are the first one here.'])
  })
})
