// @vitest-environment happy-dom
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { whenChanged } from '../../src/refetch/index.js'
import { pass, Site } from '../support/refetch.js'

beforeEach(() => {
  vi.useFakeTimers()
  vi.spyOn(Math, 'random').mockReturnValue(0.5)
  vi.spyOn(console, 'warn').mockImplementation(() => {})
})
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

/**
 * Calls `whenChanged` for each ticket and function, and replaces all calls as React's effects do.
 */
function effects(site: Site) {
  let stops: (() => void)[] = []
  function render(...calls: [ticket: string, refetch: () => unknown][]): void {
    for (const stop of stops) stop()
    stops = calls.map(([ticket, refetch]) => whenChanged(site.url, ticket, refetch))
  }
  onTestFinished(() => render())
  return render
}

const request = async () => String((await fetch('/page')).headers.get('Tidewire-Ticket'))

it('does nothing without a ticket, or once it is stopped', async () => {
  const site = new Site()
  whenChanged(site.url, null, request)
  whenChanged(site.url, 'early', request)()
  const stop = whenChanged(site.url, 'late', request)
  await pass(100)
  stop()
  await pass(600_000)
  expect([site.requests, site.tickets]).toEqual([[], []])
})

it.each([
  ['brings no ticket', request, [4, 4, 4, 8, 16, 27]],
  ['never settles', () => request().then(() => new Promise(() => {})), [26, 27, 29]],
])('repeats a refetch that %s', async (_, refetch, gaps) => {
  const site = new Site()
  effects(site)(['t', refetch])
  await pass(2000)
  site.change()
  await pass(85_000)
  expect(site.gaps).toEqual(gaps)
})

it('checks every 5 minutes without a comparison', async () => {
  const site = new Site()
  const render = effects(site)
  const refresh = () => void request().then((ticket) => render([ticket, refresh]))
  refresh()
  await pass(900_000)
  expect(site.gaps).toEqual([266, 266, 266])
})

it('costs one refetch for twenty components with one ticket', async () => {
  const site = new Site()
  const render = effects(site)
  const mutates = Array.from({ length: 20 }, () => async () => show(await request()))
  const show = (ticket: string): void => render(...mutates.map((mutate): [string, () => unknown] => [ticket, mutate]))
  show('t0')
  await pass(2000)
  site.change()
  await pass(20_000)
  expect([site.requests.length, site.waits]).toEqual([1, [{ ticket: 't1', after: 'a1' }]])
})

it('costs one refetch for two tickets with one function', async () => {
  const site = new Site()
  const render = effects(site)
  const refresh = () => void request().then((ticket) => render([`${ticket}a`, refresh], [`${ticket}b`, refresh]))
  refresh()
  await pass(2000)
  site.change()
  await pass(20_000)
  expect([site.requests.length, site.tickets]).toEqual([2, ['t2a', 't2b']])
})

it('calls the other function of a ticket, if the first has not refreshed its view', async () => {
  const site = new Site()
  const [first, second] = [effects(site), effects(site)]
  const refetchFirst = async () => first([await request(), refetchFirst])
  const refetchSecond = async () => second([await request(), refetchSecond])
  first(['t0', refetchFirst])
  second(['t0', refetchSecond])
  await pass(2000)
  site.change()
  await pass(1500)
  expect(site.tickets).toEqual(['t1', 't2'])
})

it('keeps its state when an effect runs again with the same ticket', async () => {
  const site = new Site()
  const render = effects(site)
  for (let second = 0; second < 270; second++) {
    render(['t', () => request()])
    await pass(1000)
  }
  expect(site.requests).toHaveLength(1)
})

it.each([
  ['the application has fetched it by itself', false],
  ['it is that of another page', true],
])('names no signal with a ticket if %s', async (_, navigates) => {
  const site = new Site()
  const render = effects(site)
  render(['t0', () => {}])
  await pass(2000)
  site.change()
  if (navigates) {
    await pass(100)
    history.pushState(null, '', '/other')
  }
  render(['own', () => {}])
  await pass(10)
  expect(site.waits).toEqual([{ ticket: 'own', after: undefined }])
})
