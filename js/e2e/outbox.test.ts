import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Browser, BrowserContext } from 'playwright-core'
import type { Browser as Firefox } from 'puppeteer-core'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { Write } from '../src/local/write.js'
import { seeded } from '../src/testing/clock.js'
import { launch } from './browser.js'
import { launchFirefox } from './firefox/firefox.js'
import type { WritingPage } from './fixtures/outbox.js'
import { bundle } from './fixture.js'
import { until } from './server.js'
import { page as html, Site } from './tabs/site.js'
import { deadline, LONG, matrix } from '../test/support/settings.js'

declare const page: WritingPage & { text(length: number): string }

let chromium: Browser
let firefox: Firefox | undefined
let script: string
beforeAll(async () => {
  ;[chromium, script] = await Promise.all([launch(), bundle('outbox.ts')])
})
afterAll(() => Promise.all([chromium?.close(), firefox?.close()]))

/** A tab of either browser. */
interface Tab {
  evaluate<T, A>(run: (argument: A) => T, argument?: A): Promise<Awaited<T>>
  close(): Promise<void>
  /** The tab dies, whatever it does. */
  crash(): Promise<void>
}

/** A server that does each write once, by its key, and is as bad as it is told to be. */
class World {
  readonly site: Site
  /** The names of what was done, in order. */
  readonly done: string[] = []
  readonly users = new Set<string>()
  requests = 0
  repeated = 0
  lost = 0
  mood: 'good' | 'bad' | 'down' = 'good'
  #held: Promise<void> | undefined
  readonly #keys = new Set<string>()
  readonly #open: (url: string) => Promise<Tab>
  #asked = 0

  private constructor(site: Site, open: (url: string) => Promise<Tab>) {
    this.site = site
    this.#open = open
  }

  static async open(open: (url: string) => Promise<Tab>): Promise<World> {
    const site = await Site.serve('http://127.0.0.1:9', [
      ['/', html('/outbox.js')],
      ['/outbox.js', script],
    ])
    onTestFinished(() => site.stop())
    const world = new World(site, open)
    site.others = (request, response) => void world.#answer(request, response)
    return world
  }

  async tab(user = 'ann'): Promise<Tab> {
    const tab = await this.#open(`${this.site.url}/?${user}`)
    await until('the page', () => tab.evaluate(() => 'page' in window))
    return tab
  }

  /** Holds all answers back until the returned function is called. */
  hold(): () => void {
    let free = () => {}
    this.#held = new Promise((resolve) => (free = resolve))
    return free
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    let body = ''
    try {
      for await (const chunk of request) body += chunk
    } catch {
      return // the tab ended in the middle of its request
    }
    const { user, writes } = JSON.parse(body) as { user: string; writes: Write[] }
    this.users.add(user)
    if (this.mood === 'down') return void response.destroy()
    this.requests++
    await this.#held
    const bad = this.mood === 'bad'
    if (bad) await new Promise((resolve) => setTimeout(resolve, 3))
    const outcomes: unknown[] = []
    for (const { key, name } of writes) {
      if (bad && ++this.#asked % 7 === 0) {
        outcomes.push({ later: { code: 'DATABASE_UNAVAILABLE', retryAfterMs: 20 } })
        break
      }
      const refused = +name % 10 === 4
      if (this.#keys.has(key)) this.repeated++
      else if (!refused) this.done.push(name)
      this.#keys.add(key)
      outcomes.push(refused ? { no: { code: 'MUTATION_REFUSED', message: name } } : { done: name })
    }
    if (bad && this.requests % 5 === 1) {
      this.lost++
      return void response.destroy()
    }
    response.end(JSON.stringify(outcomes))
  }
}

async function inChromium(context?: BrowserContext): Promise<World> {
  const place = context ?? (await chromium.newContext())
  onTestFinished(() => place.close())
  return World.open(async (url) => {
    const tab = await place.newPage()
    await tab.goto(url)
    return {
      evaluate: (run, argument) => tab.evaluate(run as never, argument) as never,
      close: () => tab.close(),
      async crash() {
        const protocol = await place.newCDPSession(tab)
        const crashed = tab.waitForEvent('crash')
        protocol.send('Page.crash').catch(() => {})
        await crashed
        await tab.close()
      },
    }
  })
}

async function inFirefox(): Promise<World> {
  const browser = (firefox ??= await launchFirefox())
  return World.open(async (url) => {
    const tab = await browser.newPage()
    onTestFinished(() => tab.close().catch(() => {}))
    await tab.goto(url)
    return {
      evaluate: (run, argument) => tab.evaluate(run as never, argument) as never,
      close: () => tab.close(),
      crash: () => tab.close(),
    }
  })
}

const add = (tab: Tab, ...names: string[]) =>
  tab.evaluate(async (names) => {
    for (const name of names) page.outbox.add({ name, input: {} })
    await page.stored()
  }, names)
const state = (tab: Tab) =>
  tab.evaluate(() => {
    const { pending, failed, ...rest } = page.state()
    return { ...rest, pending: pending.map(({ name }) => name), failed: failed.map(({ name }) => name) }
  })
const empty = (tab: Tab) => until('an empty outbox', async () => !(await state(tab)).pending.length)

describe.each(matrix([
  ['Chromium', () => inChromium(), 60],
  ['Firefox', inFirefox, 30],
] as const))('%s', (_, open, count) => {
  // Shows L21, L22, L23, L24 and L25.
  it('tabs that die while they send, and a bad server: nothing is lost, nothing is done twice, all in order', async () => {
    const world = await open()
    world.mood = 'bad'
    const random = seeded(count)
    const tabs = await Promise.all([world.tab(), world.tab(), world.tab()])
    const made: string[] = []
    while (made.length < count) {
      const names = [0, 1, 2].map((i) => String(made.length + i))
      await add(tabs[Math.floor(random() * 3)] as Tab, ...names)
      made.push(...names)
      if (made.length % 15) continue
      const [dead] = tabs.splice(Math.floor(random() * 3), 1)
      await dead?.crash()
      tabs.push(await world.tab())
    }
    world.mood = 'good'
    const refused = made.filter((name) => +name % 10 === 4)
    // A tab may not know yet what one that has died wrote last.
    await until('all of them', () => world.done.length >= count - refused.length)
    for (const tab of tabs) await empty(tab)
    expect(world.done).toEqual(made.filter((name) => !refused.includes(name)))
    for (const tab of tabs) await expect.poll(() => state(tab)).toEqual({ pending: [], failed: refused, sending: false, durable: true })
    expect(Math.min(world.lost, world.repeated)).toBeGreaterThan(0)
  })

  // Shows L20, L27 and L28.
  it('writes without a network are done when another tab of the same user is opened, and all tabs see it', async () => {
    const world = await open()
    world.mood = 'down'
    const first = await world.tab()
    for (const name of ['a', 'b']) await add(first, name)
    await until('an attempt', () => world.users.size > 0)
    await first.close()
    await empty(await world.tab('bob'))
    expect([...world.users]).toEqual(['ann'])

    const answer = world.hold()
    world.mood = 'good'
    const tabs = await Promise.all([world.tab(), world.tab()])
    for (const tab of tabs) await expect.poll(() => state(tab)).toEqual({ pending: ['a', 'b'], failed: [], sending: true, durable: true })
    answer()
    for (const tab of tabs) await empty(tab)
    for (const tab of tabs) {
      await until('the state', async () => !(await state(tab)).sending)
      expect(await tab.evaluate(() => page.accepted)).toEqual(['a', 'b'])
    }
    expect(world.done).toEqual(['a', 'b'])
  })

  // Shows L20.
  it('what a page has written last is done, also when its tab is closed at once', async () => {
    const world = await open()
    const names = matrix(['a', 'b', 'c', 'd', 'e'], 2)
    for (const name of names) {
      const tab = await world.tab()
      await tab.evaluate((name) => void page.outbox.add({ name, input: {} }), name)
      await tab.close()
    }
    await world.tab()
    await until('all of them', () => world.done.length >= names.length)
    // The next tab may hear of it after its own first write.
    expect([...world.done].sort()).toEqual(names)
  })

  it('what a page throws away while it goes is gone', async () => {
    const world = await open()
    world.mood = 'down'
    for (let i = 0; i < (LONG ? 8 : 2); i++) {
      const tab = await world.tab()
      await add(tab, 'a')
      await tab.evaluate(() => {
        page.outbox.clear()
        page.outbox.close()
      })
      await tab.close()
    }
    const next = await world.tab()
    await next.evaluate(() => page.stored())
    expect((await state(next)).pending).toEqual([])
  })

  it('a tab that cannot reach the server lets another one send', async () => {
    const world = await open()
    await world.tab('ann#lost')
    await add(await world.tab(), 'a')
    await until('the write', () => world.done.length > 0)
  })

  // Shows L32.
  it('storage that is cleared under running pages has their writes again', async () => {
    const world = await open()
    world.mood = 'down'
    const [first, second] = await Promise.all([world.tab(), world.tab()])
    await add(first, 'a')
    await add(second, 'b')
    await until('both', async () => (await state(first)).pending.length === 2)
    await first.evaluate(async () => {
      for (const { name } of await indexedDB.databases()) {
        await new Promise((resolve) => (indexedDB.deleteDatabase(name as string).onsuccess = resolve))
      }
    })
    await add(second, 'c')
    for (const tab of [first, second]) expect((await state(tab)).durable).toBe(true)
    await Promise.all([first.close(), second.close()])
    const third = await world.tab()
    await until('all of them', async () => (await state(third)).pending.length === 3)
    expect((await state(third)).pending).toEqual(['a', 'b', 'c'])
  })
})

describe('what lies on disk', () => {
  // Shows L20.
  // Firefox stops the scripts of such pages: one write in a hundred is lost there.
  it('what pages write while they go is done, also when they go at once', async () => {
    const world = await inChromium()
    const names: string[] = []
    for (const round of matrix(['a', 'b', 'c', 'd', 'e'])) {
      const tabs = await Promise.all([world.tab(), world.tab(), world.tab()])
      for (const [i, tab] of tabs.entries()) {
        names.push(round + i)
        await tab.evaluate((name) => addEventListener('pagehide', () => page.outbox.add({ name, input: {} })), round + i)
      }
      await Promise.all(tabs.map((tab) => tab.close()))
    }
    await world.tab()
    await until('all of them', () => world.done.length >= names.length)
    expect([...world.done].sort()).toEqual(names)
  })

  // Shows L31.
  it('the outbox of another layout is sent, and the layout stays', async () => {
    const world = await inChromium()
    const tab = await world.tab('nobody')
    await tab.evaluate(async () => {
      const opening = indexedDB.open(`tidewire ${location.origin} ann`, 7)
      opening.onupgradeneeded = () => {
        opening.result.createObjectStore('outbox').put(JSON.stringify({ key: 'k/1', name: 'a', input: {}, colour: 'blue' }), 3)
        opening.result.createObjectStore('rows').put(1, 1)
      }
      await new Promise((resolve) => (opening.onsuccess = resolve))
      opening.result.close()
    })
    const ann = await world.tab()
    await until('the write', () => world.done.length > 0)
    await add(ann, 'b')
    await until('both', () => world.done.length > 1)
    expect(await ann.evaluate(async () => (await indexedDB.databases()).find(({ name }) => name?.endsWith('ann'))?.version)).toBe(8)
  })

  // Shows L32.
  it('a full disk: writes go on in memory, and none is lost', async () => {
    const context = await chromium.newContext()
    const world = await inChromium(context)
    world.mood = 'down'
    // Before anything is stored: the browser remembers for a while how much room there was.
    const protocol = await context.newCDPSession(await context.newPage())
    await protocol.send('Storage.overrideQuotaForOrigin', { origin: world.site.url, quotaSize: 1_500_000 })
    const tab = await world.tab()
    await tab.evaluate(async () => {
      // The disk squeezes texts that repeat themselves.
      page.text = (length) => Array.from({ length: length / 36 }, () => crypto.randomUUID()).join('')
      page.lists.put('board {}', { version: 1, epoch: 'e', key: ['id'], rows: [{ id: 1, text: page.text(700_000) }], sum: 'x' })
      await page.lists.write()
    })
    const seen: boolean[] = []
    for (let i = 0; i < 7; i++) {
      seen.push(
        await tab.evaluate(async (i) => {
          page.outbox.add({ name: String(i), input: page.text(400_000) })
          await page.stored()
          return page.state().durable
        }, i),
      )
    }
    expect([seen[0], seen.at(-1)]).toEqual([true, false])
    world.mood = 'good'
    await tab.evaluate(() => page.outbox.wake())
    await empty(tab)
    expect(world.done.join()).toBe('0,1,2,3,5,6')
  })

  it('lists are there for the next page', async () => {
    const world = await inChromium()
    const list = { version: 3, epoch: 'e', key: ['id'], rows: [{ id: 1 }], sum: 'x' }
    const [first, second] = await Promise.all([world.tab(), world.tab()])
    await first.evaluate((list) => page.lists.put('board {}', list as never), list)
    await until('the list', () => second.evaluate(async () => !!(await page.lists.get('board {}'))))
    expect(await second.evaluate(() => page.lists.get('board {}'))).toEqual(list)
    await first.evaluate(() => page.lists.clear())
    expect(await second.evaluate(async () => !!(await page.lists.get('board {}')))).toBe(false)
  })
})

// Shows L22 and L32.
it('a tab that keeps the lock and says nothing is passed over, and sends again later', async () => {
  const context = await chromium.newContext()
  await context.clock.install()
  await context.addInitScript("if (location.hash === '#deaf') window.BroadcastChannel = undefined")
  const world = await inChromium(context)
  const first = await world.tab('ann#deaf')
  await add(first, 'a')
  await empty(first)
  const second = await world.tab()
  await add(second, 'b')
  expect(world.done).toEqual(['a'])
  await context.clock.fastForward(5000)
  await until('the write', () => world.done.length === 2)

  // An outbox that was closed keeps the lock from nobody.
  const third = await world.tab()
  await third.evaluate(async () => {
    page.outbox.add({ name: 'c', input: {} })
    page.outbox.close()
  })
  await until('the write', () => world.done.length === 3)
  await context.clock.fastForward(5000)
  await add(second, 'd')
  await until('the write', () => world.done.length === 4, deadline(4000))
  await second.close()
  await add(first, 'e')
  await until('the write', () => world.done.length === 5, deadline(4000))
  expect(world.done).toEqual(['a', 'b', 'c', 'd', 'e'])
})
