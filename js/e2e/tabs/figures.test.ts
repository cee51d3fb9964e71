import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Tabs } from '../fixtures/tabs.js'
import { type DemoServer, until } from '../server.js'
import { Chromium, type Tab } from './chromium.js'
import { figure, LONG, quantile, seen, startServer, World } from './world.js'
import { expectFast, matrix, SPEED } from '../../test/support/settings.js'

declare const window: { readonly tabs: Tabs }

const WAYS = ['close', 'crash', 'leave', 'hang'] as const

let browser: Chromium
let server: DemoServer
beforeAll(async () => {
  ;[browser, server] = await Promise.all([Chromium.launch(), startServer()])
})
afterAll(async () => {
  await browser?.stop()
  await server?.stop()
})

/** Ends an owner in one way. Returns when that was, on the witness's clock. */
async function kill(world: World, tab: Tab, way: (typeof WAYS)[number]): Promise<number> {
  world.forget(tab)
  const now = world.witness.now
  if (way === 'hang') {
    tab.hang()
    const pid = await tab.browser.busiest()
    const at = now()
    process.kill(pid, 'SIGKILL')
    return at
  }
  const at = now()
  if (way === 'leave') void tab.leave().catch(() => {})
  else tab[way]()
  return at
}

describe('figures', () => {
  const rounds = SPEED ? 50 : 1
  // Shows X23, X27, X29, T11 and T33.
  it(`the owner is closed, crashed, navigated away and hung with its renderer killed, ${rounds * WAYS.length} times: the next owner in time, nothing lost, doubled, or subscribed twice`, async () => {
    const topic = 'log.kill'
    const world = await World.open(browser, server, 'coordinated')
    for (let i = 0; i < 4; i++) await world.tab({ topics: [topic] })
    const stream = world.stream(topic, 200)
    const [takeovers, gaps]: [Record<string, number[]>, number[]] = [{}, []]
    for (let round = 0; round < rounds * WAYS.length; round++) {
      const way = WAYS[round % WAYS.length] ?? 'close'
      const owner = await world.owner(topic)
      const before = world.witness.of(topic).length
      const at = await kill(world, owner, way)
      await world.witness.until(`an owner after ${way}, round ${round}`, () => world.witness.of(topic).length > before)
      const [old, next] = world.witness.of(topic).slice(before - 1)
      if (!old || !next) throw new Error('no spans')
      ;(takeovers[way] ??= []).push(next.from - at)
      gaps.push(next.from - (old.to ?? NaN))
      if (way === 'leave') owner.close()
      // What the next tab has before it goes on: those that stay have missed nothing.
      await world.tab({ topics: [topic] })
      for (const tab of world.tabs) expect((await seen(tab, topic)).wrong).toEqual([])
    }
    const last = await stream.stop()
    for (const tab of world.tabs) await world.complete(tab, topic, last)
    for (const [way, values] of Object.entries(takeovers)) figure(`takeover after ${way}`, values)
    const all = Object.values(takeovers).flat()
    figure('takeover', all)
    figure('without a subscription', gaps)
    await expect.poll(() => world.witness.live(topic)).toBe(1)
    expect(world.witness.doubles()).toEqual([])
    expectFast(quantile(all, 0.5), 100)
    expectFast(quantile(all, 0.99), 250)
  }, LONG || SPEED ? 900_000 : 120_000)

  // Shows X23, X29 and T11.
  it('a hung owner is replaced within the stall budget', async () => {
    const topic = 'log.hung'
    const world = await World.open(browser, server, 'coordinated', { double: true })
    for (let i = 0; i < 3; i++) await world.tab({ topics: [topic], cluster: { stallMs: 2000 } })
    const stream = world.stream(topic, 50)
    const owner = await world.owner(topic)
    world.forget(owner)
    const at = world.witness.now()
    owner.hang(60_000)
    await world.witness.until('another owner', () => world.witness.of(topic).length > 1)
    const took = (world.witness.of(topic)[1]?.from ?? NaN) - at
    console.log(`takeover of a hung owner with stallMs 2000: ${took.toFixed(0)} ms`)
    expectFast(took, 8000)
    const last = await stream.stop()
    for (const tab of world.tabs) await world.complete(tab, topic, last)
    owner.crash()
  })

  // Shows X12.
  it.runIf(SPEED).each(['coordinated', 'shared'] as const)('%s: from the server to a handler in another tab takes no longer than to a socket of its own, but a millisecond', async (rung) => {
    const topic = 'log.latency'
    const world = await World.open(browser, server, rung, { double: true }) // the page's own socket
    for (let i = 0; i < 2; i++) await world.tab({ topics: [topic] })
    const tab = await world.tab({ topics: [topic] })
    if (rung === 'coordinated') expect(await world.owner(topic)).not.toBe(tab)
    await tab.eval((topic) => window.tabs.compare(topic), topic)
    const stream = world.stream(topic, 100)
    await stream.more(1000)
    await world.complete(tab, topic, await stream.stop())
    const later = await tab.eval(() => window.tabs.later())
    figure(`${rung}: handler in another tab, behind a socket of its own`, later)
    expectFast(quantile(later, 0.5), 1)
  })

  // Shows X12.
  it(`${SPEED ? '100,000' : '2,000'} small publications a second to five tabs`, async () => {
    const topic = 'plain.feed'
    const world = await World.open(browser, server, 'coordinated')
    const owner = await world.tab({ topics: [topic], feed: true })
    for (let i = 0; i < 4; i++) await world.tab({ topics: [topic], feed: true })
    expect(await world.owner(topic)).toBe(owner)
    await owner.show()
    const start = performance.now()
    // Nothing holds a page up that makes more than others can take, and without a history what a
    // slow one cannot take is lost: in full only where there is nothing else to do.
    const rate = SPEED ? 100_000 : 2000
    const last = await owner.eval((topic, rate) => window.tabs.feed(topic, rate, 3000), topic, rate)
    const sent = performance.now() - start
    for (const tab of world.tabs) await world.complete(tab, topic, last)
    const took = performance.now() - start
    console.log(`${last} publications to five tabs: made in ${sent.toFixed(0)} ms, handled by all after ${took.toFixed(0)} ms: ${((last / took) * 1000).toFixed(0)} a second`)
    expect(last).toBeGreaterThanOrEqual(3 * rate)
    if (SPEED) expect((last / took) * 1000).toBeGreaterThan(90_000)
  })

  // Shows X19, X29 and T42.
  it.each(matrix(['coordinated', 'shared'] as const))('%s: a flood of publications, and one tab that hangs: the others are not held up, and it catches up', async (rung) => {
    const topic = 'log.flood'
    const world = await World.open(browser, server, rung)
    for (let i = 0; i < 2; i++) await world.tab({ topics: [topic] })
    const slow = await world.tab({ topics: [topic] })
    if (rung === 'coordinated') expect(await world.owner(topic)).not.toBe(slow)
    const [rate, seconds] = LONG || SPEED ? [5000, 5] : [1000, 2]
    const stream = world.stream(topic, rate)
    await stream.more(1000)
    slow.hang(seconds * 1000)
    await stream.more(rate * (seconds - 1))
    const flood = await stream.stop()
    const start = performance.now()
    for (const tab of world.others(slow)) await world.complete(tab, topic, flood)
    const fast = performance.now() - start
    // Who was too slow has everything, or was told where something is missing, and goes on from
    // there.
    let last = flood
    await until('the slow tab to go on', async () => {
      await world.publish([{ channel: topic, data: ++last }])
      for (const tab of world.others(slow)) await world.complete(tab, topic, last)
      return (await seen(slow, topic)).last >= last - 1
    })
    const { wrong } = await seen(slow, topic)
    const lost = await slow.eval(() => window.tabs.notes.filter((note) => note.startsWith('lost')).length)
    console.log(`${rung}: others ${fast.toFixed(0)} ms behind the last of ${flood} publications, the slow tab ${(performance.now() - start).toFixed(0)} ms; told lost ${lost} times; ${wrong.join(', ')}`)
    expect(wrong.length).toBeLessThanOrEqual(lost)
    expectFast(fast, 10_000)
    // What is no longer at hand is asked of the server again, with the same one subscription.
    await expect.poll(() => world.witness.live(topic)).toBe(1)
  })

  // Shows X07.
  it('coordinated: ten tabs and a hundred topics: at most three connections', async () => {
    const world = await World.open(browser, server, 'coordinated')
    const topics = Array.from({ length: 100 }, (_, i) => `log.many.${i}`)
    for (let i = 0; i < 10; i++) await world.tab({ topics: topics.filter((_, n) => n % 10 === i || n % 7 === 0) })
    await world.publish(topics.flatMap((channel) => [1, 2, 3].map((data) => ({ channel, data }))))
    for (const [i, tab] of [...world.tabs].entries()) for (const n of [i, 70]) await world.complete(tab, `log.many.${n}`, 3)
    console.log(`ten tabs, a hundred topics: ${world.witness.connections.length} connections, ${world.witness.open()} open`)
    expect(world.witness.connections.length).toBeLessThanOrEqual(3)
    for (const topic of topics) await expect.poll(() => world.witness.live(topic)).toBe(1)
  })
})
