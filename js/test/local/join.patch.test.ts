import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { defineMutation, type MutationRef } from '../../src/index.js'
import { local } from '../../src/local/index.js'
import { canonical, checksum } from '../../src/util/checksum.js'
import { World } from '../support/fake.js'
import { many, one, shapeOf } from '../support/touch.fixture.js'

const work = vi.hoisted(() => ({ rows: 0 }))
vi.mock(import('../../src/query/included.js'), async (original) => {
  const real = await original()
  const idOf: typeof real.idOf = (key, row) => {
    work.rows++
    return real.idOf(key, row)
  }
  return { ...real, idOf }
})

beforeEach(() => {
  vi.useFakeTimers()
  vi.stubGlobal('fetch', () => new Promise(() => {}))
})
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

const include = {
  owner: one(shapeOf('user', ['name']), 'by'),
  comments: many(shapeOf('comment', ['task', 'body']), 'task'),
  count: { kind: 'count' },
} as const
const shape = shapeOf('task', ['title', 'by'], { include })

function task(id: number, title = 'a task') {
  const comments = [0, 1, 2].map((i) => ({ id: 3 * id + i, task: id, body: 'a comment' }))
  return { id, title, by: id % 20, owner: { id: id % 20, name: 'ann' }, comments, count: 3 }
}

/** A client with a list of nested rows, and a write that is never answered. */
async function open(size: number, write?: MutationRef) {
  const world = new World({ local: local() })
  const query = world.client.query('tasks')
  query.subscribe(() => {})
  const socket = await world.connect()
  const rows = Array.from({ length: size }, (_, id) => task(id))
  const sumOf = (row: unknown) => checksum(canonical(row))
  let total = rows.reduce((sum, row) => sum + sumOf(row), 0n)
  const sum = () => BigInt.asUintN(64, total).toString(16).padStart(16, '0')
  let version = 1
  socket.reply({ type: 'subscribed', sid: socket.of('subscribe')[0]?.sid, qid: 'q', shape })
  socket.reply({ type: 'snapshot', qid: 'q', version, epoch: 'e', key: ['id'], rows, sum: sum() })
  if (write) world.client.mutate(write)
  await vi.advanceTimersByTimeAsync(0)

  /** Changes one row. */
  function patch(at: number): void {
    version++
    const put = task(at, `title ${version}`)
    total += sumOf(put) - sumOf(rows[at])
    rows[at] = put
    socket.reply({ type: 'patch', qid: 'q', version, ops: [{ put, at }], sum: sum() })
  }
  return { patch, rows: () => query.getSnapshot().rows }
}

const writes: [string, MutationRef][] = [
  ['an edit of a row', defineMutation('a', { local: (tx) => tx.update('task', 1, { title: 'x' }) })({})],
  ['an edit of an included row', defineMutation('b', { local: (tx) => tx.update('user', 1, { name: 'x' }) })({})],
  [
    'a new row',
    defineMutation<{ id: string }>('c', { local: (tx, { id }) => tx.insert('task', id, { by: 1 }) })({
      id: local.temporary(),
    }),
  ],
  [
    'a new included row',
    defineMutation<{ id: string }>('d', { local: (tx, { id }) => tx.insert('comment', id, { task: 1 }) })({
      id: local.temporary(),
    }),
  ],
]

it.each(writes)('during %s, a patch visits only its own row, and all others keep their identity', async (_, write) => {
  const warn = vi.spyOn(console, 'warn')
  const { patch, rows } = await open(200, write)
  expect(warn).not.toHaveBeenCalled()
  const before = rows()
  work.rows = 0
  patch(50)
  expect(work.rows).toBeLessThan(50)
  expect(rows().flatMap((row, i) => (row === before[i] ? [] : [row.id]))).toEqual([50])
})
