import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { Aftermath, type LateWrites, lateWritesOf } from '../../src/endpoints/late.js'
import { formOf, Recording, type Statement } from '../../src/endpoints/recording.js'

let routes: LateWrites
let aftermath: Aftermath
let reports: unknown[][]

const remembered = (route = '/a') => lateWritesOf(routes, route).map(({ sql }) => sql)
const beginReports = () => aftermath.reportTo((writes) => reports.push(writes.map(({ sql }) => sql)))

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'performance'] })
  routes = new Map()
  aftermath = new Aftermath(routes, '/a', new Set([formOf('delete from judged where id = 1')]))
  reports = []
})

afterEach(() => {
  vi.useRealTimers()
})

it('gathers the writes that the ticket lacks, and repeats them in a further report', () => {
  beginReports()
  for (const sql of ['select 1', 'delete from judged where id = 2', 'delete from a', 'delete from b']) {
    aftermath.add([sql])
  }
  vi.advanceTimersByTime(2)
  aftermath.add(['delete from a'])
  vi.advanceTimersByTime(2)
  aftermath.add(['delete from c'])
  vi.advanceTimersByTime(2)
  expect(reports).toEqual([
    ['delete from a', 'delete from b'],
    ['delete from a', 'delete from b', 'delete from c'],
  ])
})

it('reports a write that has run during the wait for the ticket', () => {
  aftermath.add(['delete from a'])
  beginReports()
  expect(reports).toEqual([['delete from a']])
})

it('takes writes for 30 s, and remembers them for 5 minutes', () => {
  vi.advanceTimersByTime(30_000)
  aftermath.add(['delete from a'])
  vi.advanceTimersByTime(1)
  aftermath.add(['delete from b'])
  expect([remembered(), remembered('/b')]).toEqual([['delete from a'], []])
  vi.advanceTimersByTime(300_000)
  expect(remembered()).toEqual([])
})

it('bounds the writes, their size and the routes', () => {
  for (let n = 0; n < 30; n++) aftermath.add([`delete from t${n}`])
  aftermath.add([`delete from ${'t'.repeat(10_000)}`])
  expect([remembered().length, remembered().at(-1)]).toEqual([20, 'CALL'])
  for (let n = 0; n < 500; n++) new Aftermath(routes, `/${n}`, new Set()).add(['delete from a'])
  expect([routes.size, remembered()]).toEqual([500, []])
})

it('gets a deferred write that has its text only after the ticket', () => {
  const recording = new Recording(undefined)
  let statement: Statement = [undefined]
  recording.defer(() => statement)
  recording.close(aftermath)
  vi.advanceTimersByTime(20)
  statement = ['delete from a']
  vi.advanceTimersByTime(100)
  expect(remembered()).toEqual(['delete from a'])
})
