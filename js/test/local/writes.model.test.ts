import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { local } from '../../src/local/index.js'
import { generator } from '../support/random.js'
import { sized, testSeed } from '../support/settings.js'
import { addLine, addOrder, broken, count, editLine, placeOrder, Shop, tokenOf, track } from '../support/shop.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** One user in two tenants, over a network that delays, drops and loses responses. */
async function play(seed: number, withLocal: boolean) {
  const random = generator(seed)
  // Retry jitter too, so that a seed replays by itself.
  Math.random = generator(seed)
  const below = (n: number) => Math.floor(random() * n)
  const shop = new Shop()
  shop.latency = () => below(80)
  shop.loseResponse = () => !below(8)
  let org = 0
  const page = shop.open(withLocal, () => tokenOf(org))
  const writes: {
    org: number
    note: number
    name: string
    contested: () => boolean
    stored: (org: number) => boolean
    tracked: ReturnType<typeof track>
  }[] = []
  const contested = new Set<unknown>()
  const any = <T>(rows: readonly T[]) => rows[rows.length - 1 - below(Math.min(rows.length, 2))]

  function write(note: number): void {
    const { ord, item } = any(page.rows('lines')) ?? {}
    const order = any(page.rows('orders'))
    const kind = below(25)
    let ref = editLine({ ord, item, note })
    if (kind < 4) ref = addOrder({ note, ...(withLocal && { id: local.temporary() }) })
    else if (kind < 9 && order) ref = addLine({ ord: order.id, item: `i${note}`, note })
    else if (kind === 9) ref = broken({ note })
    writes.push({
      org,
      note,
      name: ref.mutation,
      contested: () => contested.has(item),
      stored: (tenant) => shop.rows(tenant, 'lines').some((line) => line.item === item),
      tracked: track(page.client.mutate(ref)),
    })
  }

  async function switchTenant(): Promise<void> {
    org = 1 - org
    Object.assign(shop, { online: true, lagging: false })
    page.client.signIn()
    await shop.run(10, 3)
  }

  await shop.run()
  for (let step = 1; step <= 100; step++) {
    const action = below(40)
    const row = any(shop.rows(org, 'lines')) ?? {}
    if (action < 22) write(step)
    else if (action < 25) shop.online = !!below(2)
    else if (action < 28) shop.lagging = !below(2)
    else if (action < 31) row.at = -step
    else if (action < 32) contested.add(Object.assign(row, { note: `theirs ${step}` }).item)
    else if (action < 34) await switchTenant()
    else if (action < 36) await shop.run(140_000, 30)
    else if (action < 37) await any(writes)?.tracked.writing.cancel()
    await shop.run(below(60), 1)
  }
  shop.loseResponse = () => false
  for (let i = 0; i < 2; i++) {
    await switchTenant()
    await shop.run(400_000, 20)
  }
  return { shop, page, writes }
}

// Shows L21, L22, L23 and S37.
it.each([true, false])(
  'each write is applied once as its tenant or visibly fails, and its promise says which (local: %s)',
  async (withLocal) => {
    const outcomes = new Set<string>()
    for (let seed = testSeed(); seed < testSeed() + sized(1, 24); seed++) {
      const { shop, page, writes } = await play(seed, withLocal)
      // After a write with an unknown outcome, the next edit may rightly conflict with it.
      let uncertain = false
      for (const { org, note, name, contested, stored, tracked } of writes) {
        const { outcome } = tracked
        const where = `seed ${seed}: ${name} ${note} is ${outcome}`
        const applied = shop.applied.filter((write) => write.note === note).map((write) => write.org)
        outcomes.add(outcome)
        // The edit of a line whose insert was cancelled or has stalled finds no record.
        if (outcome === 'RECORD_GONE' && name === 'editLine' && !stored(org)) continue
        expect(outcome, where).toMatch(
          withLocal ? /saved|CONFLICT|STALLED|CANCELLED/ : /saved|CONFLICT|STALLED|CANCELLED|IDENTITY_CHANGED/,
        )
        if (outcome === 'MUTATION_STALLED' && applied.length) uncertain = true
        expect(applied, where).toEqual(
          outcome === 'saved' || (outcome === 'MUTATION_STALLED' && applied.length) ? [org] : [],
        )
        if (outcome === 'CONFLICT') expect(contested() || uncertain, where).toBe(true)
        // The user cannot have seen what another wrote at a later step.
        const theirs = /^theirs (\d+)/.exec(String(shop.replaced.get(note)))
        expect(Number(theirs?.[1] ?? 0), `${where} and overwrote a later edit`).toBeLessThan(note)
        if (!withLocal) continue
        const failed = page.outbox().failed.find(({ input }) => (input as { note: number }).note === note)
        expect(failed?.error.code, where).toBe(/saved|CANCELLED/.test(outcome) ? undefined : outcome)
      }
      for (const org of [0, 1]) {
        const saved = writes
          .filter((write) => write.org === org && write.tracked.outcome === 'saved')
          .map(({ note }) => note as unknown)
        expect(
          shop.applied.map(({ note }) => note).filter((note) => saved.includes(note)),
          `seed ${seed}`,
        ).toEqual(saved)
      }
      shop.crash()
    }
    expect([...outcomes]).toEqual(expect.arrayContaining(['saved', 'CONFLICT', 'MUTATION_STALLED']))
  },
  900_000,
)

/** One user who counts and places orders beside others, over the same network, with reloads. */
async function playSteps(seed: number) {
  const random = generator(seed)
  Math.random = generator(seed)
  const below = (n: number) => Math.floor(random() * n)
  const shop = new Shop()
  shop.latency = () => below(80)
  shop.loseResponse = () => !below(4)
  /** By tally: the sum of all amounts so far, and the greatest value that this page has shown. */
  const totals = new Map<unknown, number>([['lines', 0]])
  const shown = new Map<unknown, number>()
  const shownOrders = new Set<unknown>()
  const lines: string[] = []
  const faults: string[] = []
  /** A reloaded page cannot recognize the new rows of writes that were sent before. */
  const sentEarlier = new Set<unknown>()
  let step = 0

  function check(): void {
    const fault = (what: string) => faults.push(`seed ${seed}, step ${step}: ${what}`)
    const tallies = page.rows('tallies')
    const orders = page.notes('orders')
    const isTwice = (rows: readonly unknown[]) => new Set(rows).size < rows.length
    const items = page.rows('lines').filter(({ note }) => !sentEarlier.has(note))
    if (isTwice(tallies.map(({ name }) => name))) fault('a tally is shown twice')
    if (isTwice(orders.filter((note) => !sentEarlier.has(note)))) fault('an order is shown twice')
    if (isTwice(items.map(({ item }) => item))) fault('a line is shown twice')
    for (const { name, n } of tallies) if (Number(n) > (totals.get(name) ?? 0)) fault(`${name} is ${n}, too much`)
    for (const [name, before] of shown) {
      const n = tallies.find((row) => row.name === name)?.n
      if (!(Number(n) >= before)) fault(`${name} goes back from ${before} to ${n}`)
    }
    for (const note of shownOrders) if (!orders.includes(note)) fault(`order ${note} vanishes`)
    for (const { name, n } of tallies) shown.set(name, Number(n))
    for (const note of orders) shownOrders.add(note)
  }

  function open() {
    shown.clear()
    shownOrders.clear()
    const opened = shop.open(true)
    for (const table of ['tallies', 'orders', 'lines'])
      opened.client.query(table).subscribe(() => step && opened === page && check())
    return opened
  }

  function add(name: string, by: number): void {
    totals.set(name, (totals.get(name) ?? 0) + by)
  }

  let page = open()
  await shop.run()
  for (step = 1; step <= 100; step++) {
    const action = below(30)
    const name = below(2) ? 'lines' : `t${step >> 4}`
    const by = 1 + below(3)
    const order = page.rows('orders').at(-1)
    if (action < 10) {
      const before = shown.get(name)
      add(name, by)
      page.client.mutate(count({ name, by }))
      const n = page.rows('tallies').find((row) => row.name === name)?.n
      // Another user's new row may have been held back until now.
      if (before === undefined) expect(n, `seed ${seed}, step ${step}`).toBeGreaterThanOrEqual(by)
      else expect(n, `seed ${seed}, step ${step}`).toBe(before + by)
    } else if (action < 14) {
      const items = Array.from({ length: by }, (_, i) => ({ name: `${step}.${i}` }))
      add('lines', by)
      lines.push(...items.map((item) => `${item.name} of ${step}`))
      page.client.mutate(placeOrder({ note: step, items }))
    } else if (action < 17 && order) {
      lines.push(`${step} of ${order.note}`)
      page.client.mutate(addLine({ ord: order.id, item: `${step}`, note: step }))
    } else if (action < 22) {
      add(name, by)
      shop.count(0, name, by)
    } else if (action < 24) shop.online = !!below(2)
    else if (action < 26) shop.lagging = !below(2)
    else if (action < 28) await shop.run(5000, 10)
    else if (action < 29) {
      await shop.run(2000, 4)
      for (const { input } of shop.calls) sentEarlier.add(input.note)
      shop.crash()
      // Otherwise a response that it is just reading would let the old page go on sending.
      await vi.advanceTimersByTimeAsync(0)
      vi.clearAllTimers()
      const current = step
      step = 0
      page = open()
      step = current
      Object.assign(shop, { online: true, lagging: false })
      await shop.run(100, 4)
    }
    await shop.run(below(60), 1)
  }
  Object.assign(shop, { online: true, lagging: false, loseResponse: () => false })
  await shop.run(120_000, 60)
  return { shop, page, totals, lines, faults }
}

it('increments, upserts and steps are shown once, never go back, and are applied once', async () => {
  // Seed 306 has a backlog that is long enough to throttle replays.
  for (const seed of [306, ...Array.from({ length: sized(0, 6) }, (_, i) => testSeed() + i)]) {
    const { shop, page, totals, lines, faults } = await playSteps(seed)
    const noteOf = (id: unknown) => shop.rows(0, 'orders').find((order) => order.id === id)?.note
    const stored = shop.rows(0, 'lines').map(({ ord, item }) => `${item} of ${noteOf(ord)}`)
    expect(faults.slice(0, 3)).toEqual([])
    expect(page.outbox(), `seed ${seed}`).toMatchObject({ pending: [], failed: [] })
    expect(new Map(shop.rows(0, 'tallies').map(({ name, n }) => [name, n])), `seed ${seed}`).toEqual(totals)
    expect(stored.slice(1), `seed ${seed}`).toEqual(lines)
    expect(page.rows('tallies'), `seed ${seed}`).toEqual(shop.rows(0, 'tallies'))
    shop.crash()
  }
}, 900_000)
