import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { local } from '../../src/local/index.js'
import { Device, editIssue, endFakeTimers, type Issue, issue, issues, type Tab } from '../support/device.js'
import { generator } from '../support/random.js'
import { sized, testSeed } from '../support/settings.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(endFakeTimers)

/** The least version that may be shown of each issue. It is infinite after a denial. */
type Floors = Map<number, number>

const raise = (floors: Floors, id: number, version: number) => floors.set(id, Math.max(floors.get(id) ?? 0, version))

interface Page {
  readonly tab: Tab
  readonly floors: Floors
  readonly views: ReturnType<Tab['watch']>[]
}

/**
 * Two tabs. A page must respect what it has seen, and what closed pages had seen when it opened.
 */
class Model {
  staleRows = 0
  readonly #device = new Device()
  readonly #stored: Floors = new Map()
  readonly #pages: Page[]
  readonly #random: () => number
  readonly #log: string[]
  #version = 0

  constructor(seed: number) {
    this.#random = generator(seed)
    this.#log = [`seed ${seed}`]
    this.#pages = [this.#load(), this.#load()]
  }

  #pick(count: number): number {
    return Math.floor(this.#random() * count)
  }

  #load(): Page {
    return { tab: this.#device.open(), floors: new Map(this.#stored), views: [] }
  }

  #open({ tab, views }: Page): void {
    const project = this.#pick(2)
    const lists = [{ project }, { project, state: this.#pick(2) }, { project, limit: 2 }]
    const filter = lists[this.#pick(5)]
    views.push(tab.watch(filter ? issues(filter) : issue({ id: this.#pick(6) })))
    if (views.length > 2) views.shift()?.stop()
  }

  #liveRows({ views }: Page): Issue[] {
    return views.flatMap(({ state }) => (state().status === 'live' ? state().rows : []))
  }

  #revoke(id: number): void {
    this.#device.rows.delete(id)
    for (const page of this.#pages) {
      if (this.#liveRows(page).some((row) => row.id === id)) raise(page.floors, id, Infinity)
    }
  }

  async #reload(page: Page): Promise<void> {
    await page.tab.close(!this.#pick(2))
    for (const [id, version] of page.floors) raise(this.#stored, id, version)
    const next = this.#load()
    if (this.#pick(2)) next.tab.network = 'down'
    this.#pages[this.#pages.indexOf(page)] = next
    this.#open(next)
  }

  async step(): Promise<void> {
    const at = this.#pick(2)
    const page = this.#pages[at] as Page
    const { tab } = page
    const id = this.#pick(6)
    this.#version++
    const change = { id, state: this.#pick(2), version: this.#version }
    const action = this.#pick(40)
    this.#log.push(`tab ${at}: action ${action}, ${JSON.stringify(change)}`)
    if (action < 14) this.#open(page)
    else if (action < 23) this.#device.update(id, change)
    else if (action < 24) this.#revoke(id)
    else if (action < 29) await this.#reload(page)
    else if (action < 33) tab.network = this.#pick(3) ? 'up' : 'down'
    else if (action < 35) tab.storageFails = !tab.storageFails
    else if (action < 36 && !this.#pick(3)) {
      this.#device.forbidden.add(1)
      for (let id = 1; id < 12; id += 2) this.#revoke(id)
    } else if (this.#liveRows(page).some((row) => row.id === id)) tab.client.mutate(editIssue(change))
    await this.#device.run(this.#pick(4) ? 200 : 1500)
    for (const one of this.#pages) this.#check(one)
  }

  #check({ tab, floors, views }: Page): void {
    const records = Array.from({ length: 6 }, (_, id) => local.record<Issue>({ of: 'issue', id }, tab.client))
    // A view whose answer is on its way keeps its rows for that moment.
    const isLoading = tab.world.state.status === 'connected' && views.some(({ state }) => state().status === 'stale')
    if (isLoading) return
    const rows = [...views.flatMap(({ rows }) => rows()), ...records.flatMap((one) => one.getSnapshot().row ?? [])]
    for (const { id, version } of rows) raise(floors, id, version)
    const outdated = rows.filter(({ id, version }) => version < (floors.get(id) ?? 0))
    if (outdated.length) expect(outdated, [...this.#log, JSON.stringify([...floors])].join('\n')).toEqual([])
    this.staleRows += views.flatMap(({ state }) => (state().status === 'stale' ? state().rows : [])).length
  }
}

it('no row goes back in time or returns after its denial, across reloads, tabs and storage faults', async () => {
  let staleRows = 0
  for (let run = 0; run < sized(10, 120); run++) {
    const model = new Model(testSeed() + run)
    for (let step = 0; step < 80; step++) await model.step()
    staleRows += model.staleRows
    vi.clearAllTimers()
  }
  // A device that stored nothing would pass too.
  expect(staleRows).toBeGreaterThan(200)
})
