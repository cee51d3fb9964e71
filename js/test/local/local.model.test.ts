import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { defineMutation, defineQuery, type LocalOption } from '../../src/index.js'
import { temporary } from '../../src/mutation/keys.js'
import { createLocal } from '../../src/local/local.js'
import { createOutbox } from '../../src/local/outbox.js'
import type { RecordId, Tx } from '../../src/definitions/tx.js'
import { canonical } from '../../src/util/checksum.js'
import { Backend, type Task } from '../support/backend.js'
import { settle, World } from '../support/fake.js'
import { memoryOutbox } from '../support/outbox.js'
import { generator } from '../support/random.js'
import { sized, testSeed } from '../support/settings.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

const tasks = defineQuery<{ org: number; limit?: number }, Task>('tasks')
const add = defineMutation<Task>('add', { local: (tx, row) => tx.insert('task', row.id, { ...row }) })
const edit = defineMutation<{ id: number; title: string; pos?: number }>('edit', { local: (tx, { id, ...change }) => tx.update('task', id, change) })
const remove = defineMutation<{ id: number }>('remove', { local: (tx, { id }) => tx.delete('task', id) })

/** One page, and what its user may not see again. */
async function run(seed: number, steps: number): Promise<number> {
  const random = generator(seed)
  const below = (n: number) => Math.floor(random() * n)
  const backend = new Backend()
  Object.assign(backend.changes, {
    add: (rows, row) => rows.set(row['id'] as number, row as unknown as Task),
    edit(rows, { id, ...change }) {
      const row = rows.get(id as number)
      if (row) rows.set(row.id, { ...row, ...change })
    },
    remove: (rows, { id }) => rows.delete(id as number),
  } satisfies Backend['changes'])
  for (let id = 0; id < 14; id++) backend.rows.set(id, { id, org: below(2), pos: below(30), title: `t${id}` })

  const world = new World({ random, local: ((client) => createLocal(client, {}, memoryOutbox)) satisfies LocalOption })
  const inputs = [{ org: 1 }, { org: 1, limit: 5 }]
  const lists = inputs.map((input) => world.client.query(tasks(input)))
  const stops = lists.map((list) => list.subscribe(() => {}))
  backend.connected(await world.connect())
  let made = 100
  let open = 0 // writes that the lists do not have
  // By id: titles that the user has replaced.
  const replaced = new Map<number, Set<string>>()
  const where = (step: number) => `seed ${seed}, step ${step}`

  function check(step: number): void {
    for (const [i, list] of lists.entries()) {
      const { rows, status } = list.getSnapshot()
      for (const { id, title } of rows) if (replaced.get(id)?.has(title)) expect.fail(`${where(step)}: list ${i} shows ${title} of ${id} again`)
      // Frames of one commit wait for each other. A list that comes back shows its writes until the
      // server has said that it has them.
      if (!open && status === 'live' && backend.quiet) expect(rows, where(step)).toEqual(backend.delivered.get(canonical(inputs[i])))
    }
  }

  function write(): void {
    const title = `v${++made}`
    const shown = lists[below(2)]?.getSnapshot().rows ?? []
    const row = shown[below(shown.length)]
    const kind = row ? below(4) : 3
    const ref = kind === 3 || !row ? add({ id: made, org: 1, pos: below(30), title }) : kind === 2 ? remove({ id: row.id }) : edit({ id: row.id, title, ...(kind && { pos: below(30) }) })
    if (row && kind < 3) replaced.set(row.id, (replaced.get(row.id) ?? new Set()).add(row.title))
    open++
    const over = () => open--
    world.client
      .mutate(ref)
      .settled.then(over, () => {
        // What it had replaced may show again.
        if (row) replaced.delete(row.id)
        over()
      })
  }

  for (let step = 0; step < steps; step++) {
    switch (below(13)) {
      case 0:
      case 1:
        write()
        break
      case 2:
      case 3:
        if (below(7)) backend.execute({ records: !!below(3), lose: !below(6) })
        else backend.execute({ refuse: below(2) ? { status: 403, code: 'MUTATION_REFUSED', detail: 'no' } : { status: 503, code: 'DATABASE_UNAVAILABLE', retryAfterMs: 50 } })
        break
      case 4:
      case 5:
        backend.answers.shift()?.()
        break
      case 6:
      case 7:
      case 8:
        backend.feed.shift()?.()
        break
      case 9: {
        const all = [...backend.rows.values()]
        const row = all[below(all.length)]
        const title = `x${++made}`
        backend.commit(() => {
          if (row && below(6)) backend.rows.set(row.id, { ...row, title, pos: below(30) })
          else if (row) backend.rows.delete(row.id)
          else backend.rows.set(made, { id: made, org: 1, pos: 1, title })
        })
        break
      }
      case 10:
        await vi.advanceTimersByTimeAsync(40)
        break
      case 11:
        if (below(6)) break
        world.socket.end(1006)
        check(step)
        if (below(2)) backend.epoch += 'x'
        backend.connected(await world.reconnect())
        break
      case 12: {
        // The user goes to another part of the page, or comes back.
        const i = below(2)
        const stop = stops[i]
        if (stop) {
          stop()
          stops[i] = undefined as never
          await vi.advanceTimersByTimeAsync(below(2) * 200)
        } else stops[i] = (lists[i] as (typeof lists)[0]).subscribe(() => {})
      }
    }
    // A refusal is heard when its promise is.
    await settle()
    backend.hear()
    check(step)
  }

  // Everything arrives in the end.
  for (const [i, stop] of stops.entries()) if (!stop) stops[i] = (lists[i] as (typeof lists)[0]).subscribe(() => {})
  for (let i = 0; i < 2000 && (open || !backend.quiet || backend.requests.length || backend.answers.length); i++) {
    backend.hear()
    backend.execute()
    backend.answers.shift()?.()
    while (backend.feed.length) backend.feed.shift()?.()
    await vi.advanceTimersByTimeAsync(20)
    check(steps + i)
  }
  expect(open, where(steps)).toBe(0)
  for (const [i, list] of lists.entries()) expect(list.getSnapshot(), where(steps)).toEqual({ status: 'live', rows: backend.result(1, inputs[i]?.limit) })
  world.client.close()
  return made
}

// Shows L13.
// Shows L14.
it('a value that the user has replaced does not show again, whatever comes in whatever order', async () => {
  const first = testSeed()
  for (let i = 0; i < sized(1, 24); i++) await run(first + i, 150)
})

type Change = { readonly id: RecordId; readonly title?: string; readonly pos?: number }
const local = (tx: Tx, { id, ...change }: Change) => tx.update('task', id, change)
const careful = [defineMutation('careful', { conflict: 'server-wins', local }), defineMutation('typed', { conflict: 'server-wins', merge: 'last', local })]
const careless = [
  defineMutation('edit', { local }),
  defineMutation<Change>('put', { local: (tx, { id, ...change }) => tx.insert('task', id, change) }),
  defineMutation<Change>('both', { local: (tx, { id, ...change }) => [id, 0].forEach((id) => tx.update('task', id, change)) }),
]

/**
 * One page that writes with and without a look at what others do. Alone it meets no conflict,
 * whatever is refused, taken back or lost. With others it overwrites nothing that it has not shown.
 */
async function meet(seed: number, others: boolean): Promise<void> {
  const random = generator(seed)
  const below = (n: number) => Math.floor(random() * n)
  const backend = new Backend()
  const where = (step: number) => `seed ${seed}, step ${step}`
  const [foreign, shown] = [new Set<string>(), new Set<string>()]
  /** What the page had shown when it made a title. */
  const saw = new Map<string, ReadonlySet<string>>()
  let step = 0
  // A write that was given up may have been applied, and the next one may conflict with it.
  let uncertain = false
  const change: Backend['changes'][string] = (rows, { id = rows.size, ...change }) => rows.set(id as number, { id: id as number, org: 1, pos: 0, title: '', ...rows.get(id as number), ...change })
  const both: typeof change = (rows, input) => [input['id'], 0].forEach((id) => change(rows, { ...input, id }))
  const compared: typeof change = (rows, input) => {
    const { title = '' } = rows.get(input['id'] as number) ?? {}
    const mine = input['title'] as string | undefined
    if (mine && foreign.has(title) && !saw.get(mine)?.has(title)) expect.fail(`${where(step)}: ${mine} overwrites ${title}`)
    change(rows, input)
  }
  Object.assign(backend.changes, { edit: change, put: change, both, careful: compared, typed: compared })
  for (let id = 0; id < 2; id++) backend.rows.set(id, { id, org: 1, pos: id, title: `t${id}` })
  const world = new World({ random, local: ((client) => createLocal(client, {}, createOutbox)) satisfies LocalOption })
  const list = world.client.query(tasks({ org: 1 }))
  list.subscribe(() => list.getSnapshot().rows.forEach(({ title }) => shown.add(title)))
  backend.connected(await world.connect())
  while (backend.feed.length) backend.feed.shift()?.()
  const ids: RecordId[] = [0, 1]
  const writes: ReturnType<typeof world.client.mutate>[] = []

  for (; step < 200; step++) {
    const title = `${step}`
    switch (below(10)) {
      case 0:
      case 1:
      case 2: {
        if (!others && !below(9)) ids.push(temporary())
        const input = { id: ids[below(ids.length)] as RecordId, ...(below(3) && { title }), ...(!below(3) && { pos: below(5) }) }
        saw.set(title, new Set(shown))
        const kinds = others ? careful : [...careful, ...careless]
        const write = world.client.mutate((kinds[below(kinds.length)] as (typeof careful)[0])(input))
        write.settled.catch(({ code }) => (uncertain ||= code === 'MUTATION_STALLED'))
        writes.push(write)
        break
      }
      case 3:
        void writes[writes.length - 1 - below(4)]?.cancel()
        break
      case 4:
      case 5:
        backend.execute(below(4) ? { lose: !others && !below(6) } : { refuse: { status: 403, code: 'MUTATION_REFUSED', detail: 'no' } })
        break
      case 6:
        backend.answers.shift()?.()
        break
      case 7:
        if (others) {
          foreign.add(title)
          backend.commit(() => change(backend.rows, { id: below(2), title }))
        }
        break
      case 8:
        while (backend.feed.length && below(9)) backend.feed.shift()?.()
        break
      case 9:
        await vi.advanceTimersByTimeAsync(below(2) * 2000)
    }
    await settle()
    backend.hear()
    if (!others && !uncertain && backend.conflicts) expect.fail(`${where(step)}: a conflict with itself`)
  }
  world.client.close()
  vi.clearAllTimers()
}

// Shows S37.
it.each([['meets no conflict while it is alone', false], ['overwrites nothing of others that it has not shown', true]])('a page that compares %s', async (_, others) => {
  const first = testSeed()
  for (let i = 0; i < sized(1, 24); i++) await meet(first + i, others)
})
