import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { TidewireError } from '../../src/util/error.js'
import { StoredLists } from '../../src/local/stored-lists.js'
import { createOutbox } from '../../src/local/outbox.js'
import type { Outbox, OutboxOptions, OutboxStorage, Outcome, Write } from '../../src/local/write.js'
import { seeded } from '../../src/testing/clock.js'
import { LONG, sized } from '../support/settings.js'
import { stubLocalStorage } from '../support/web-storage.js'

beforeEach(() => void vi.useFakeTimers({ now: 1_800_000_000_000 }))
afterEach(() => void vi.useRealTimers())

/** The storage of a program. Once it is cut, the program is dead: nothing more is written. */
class Memory implements OutboxStorage {
  readonly texts: Map<string, string>
  fault: 'none' | 'full' | 'all' | 'hangs' | 'dead' = 'none'
  constructor(texts = new Map<string, string>()) {
    this.texts = texts
  }
  #check(writes: boolean): Promise<void> | undefined {
    if (this.fault === 'hangs' || this.fault === 'dead') return new Promise(() => {})
    if (this.fault === 'all' || (writes && this.fault === 'full')) throw new Error(this.fault)
    return undefined
  }
  async get(key: string) {
    await this.#check(false)
    return this.texts.get(key)
  }
  async set(key: string, value: string) {
    await this.#check(true)
    this.texts.set(key, value)
  }
  async delete(key: string) {
    await this.#check(false)
    this.texts.delete(key)
  }
  async keys() {
    await this.#check(false)
    return [...this.texts.keys()]
  }
}

const later = (code = 'DATABASE_UNAVAILABLE', retryAfterMs?: number): Outcome => ({ later: new TidewireError(code, { retryAfterMs }), fault: !/UNAVAILABLE|DRAINING/.test(code) })
const no = (code = 'MUTATION_REFUSED'): Outcome => ({ no: Object.assign(new TidewireError(code, { cause: 'a card needs a title' }), { reason: 'TITLE_EMPTY' }) })
const names = (writes: readonly Write[]) => writes.map(({ name }) => name)

/** A page with an outbox, and the requests that it has made. */
function page(answer: (write: Write) => Outcome | undefined = ({ name }) => ({ done: name }), options: Partial<OutboxOptions> = {}) {
  const storage = new Memory()
  const requests: (readonly Write[])[] = []
  const accepted: [string, unknown][] = []
  const outbox = createOutbox({
    user: 'ann',
    server: 'wss://example.org/v1/socket',
    storage,
    random: () => 0.5,
    accepted: ({ name }, answer) => accepted.push([name, answer]),
    async send(writes) {
      requests.push(writes)
      const outcomes: Outcome[] = []
      for (const write of writes) {
        const outcome = answer(write)
        if (!outcome) throw new TidewireError('CONNECTION_FAILED')
        outcomes.push(outcome)
        if ('later' in outcome) break
      }
      return outcomes
    },
    ...options,
  })
  onTestFinished(outbox.close)
  return { outbox, requests, accepted, storage, state: () => outbox.state.getSnapshot(), sent: () => requests.map(names) }
}

/** Resolves when all that was written is stored. */
const stored = (outbox: Outbox) => outbox.discard('')
const pass = (ms = 0) => vi.advanceTimersByTimeAsync(ms)
const write = (name: string, rest: Partial<Write> = {}) => ({ name, input: {}, ...rest })

describe('a write', () => {
  // Shows L20.
  it('shows at once, is stored beside, and is sent by the next page when this one is closed', async () => {
    const offline = page(() => undefined)
    const { key } = offline.outbox.add(write('a', { input: { id: 7 } }))
    expect(offline.state().pending).toMatchObject([{ key, name: 'a', input: { id: 7 } }])
    await stored(offline.outbox)
    offline.storage.fault = 'dead'

    const { sent, accepted, state } = page(undefined, { storage: new Memory(offline.storage.texts) })
    await pass()
    expect(sent()).toEqual([['a']])
    expect(accepted).toEqual([['a', 'a']])
    expect(state().pending).toEqual([])
  })

  it('is sent once it is stored, with what it was when it was made', async () => {
    const { outbox, requests, storage } = page()
    const input = { title: 'a', when: new Date(0) }
    outbox.add({ name: 'a', input })
    input.title = 'b'
    expect(requests).toEqual([])
    await pass()
    expect(requests).toMatchObject([[{ input: { title: 'a', when: '1970-01-01T00:00:00.000Z' } }]])
    await pass(10_000)
    expect([...storage.texts]).toHaveLength(1)
  })

  it('is known to have been sent before its answer was lost', async () => {
    let lost = true
    const { outbox, requests } = page(() => (lost ? undefined : { done: 1 }))
    outbox.add(write('a'))
    await pass()
    const at = Date.now()
    lost = false
    await pass(30_000)
    expect(requests.map(([first]) => first?.sentAt)).toEqual([undefined, at])
  })

  it('is refused before it shows if it is no JSON', () => {
    const { outbox, state } = page()
    expect(() => outbox.add({ name: 'a', input: { id: 1n } })).toThrow('DATA_INVALID')
    expect(state().pending).toEqual([])
  })

  it('takes those with it that are only about its record when it is taken back', async () => {
    const { outbox, state } = page(undefined, { ready: () => false })
    const { key } = outbox.add(write('add', { creates: ['card:1'] }))
    outbox.add(write('edit', { needs: ['card:1'] }))
    outbox.add(write('copy', { needs: ['card:1'], creates: ['card:2'] }))
    outbox.add(write('edit the copy', { needs: ['card:2'] }))
    outbox.add(write('sort', { needs: ['card:1', 'card:3'] }))
    outbox.add(write('other', { needs: ['card:3'] }))
    expect(await outbox.cancel(key)).toBe(true)
    expect(names(state().pending)).toEqual(['sort', 'other'])
  })

  it('can be taken back until it is sent', async () => {
    const { outbox, sent, state } = page(() => undefined)
    const [a, b] = [outbox.add(write('a')), outbox.add(write('b', { needs: ['card:1'] }))]
    await pass()
    expect(sent()).toEqual([['a', 'b']])
    const c = outbox.add(write('c'))
    const taken = outbox.cancel(c.key)
    expect(names(state().pending)).toEqual(['a', 'b'])
    expect(await Promise.all([taken, outbox.cancel(a.key), outbox.cancel(b.key), outbox.cancel('?')])).toEqual([true, false, false, false])
    await pass(60_000)
    expect(sent().flat()).not.toContain('c')
  })

  it('is not called sent when nothing left the device', async () => {
    const { outbox } = page(undefined, { send: async () => [] })
    const { key } = outbox.add(write('a'))
    await pass(60_000)
    expect(await outbox.cancel(key)).toBe(true)
  })

  it('takes the place of an unsent one, but not over others of the same record', async () => {
    let online = false
    const { outbox, requests, state } = page(() => (online ? { done: 1 } : undefined))
    const rename = (id: number, title: string, saw: string) => outbox.add({ name: 'rename', input: { title }, before: { title: saw }, needs: [`card:${id}`], merge: `rename ${id}` })
    outbox.add(write('first'))
    await pass()
    rename(1, 'a', '')
    rename(2, 'x', '')
    rename(1, 'ab', 'a')
    expect(state().pending).toMatchObject([{ name: 'first' }, { input: { title: 'x' } }, { input: { title: 'ab' }, before: { title: '' } }])
    outbox.add(write('lock', { needs: ['card:1'] }))
    rename(1, 'abc', 'ab')
    online = true
    await pass(60_000)
    expect(requests.flat().map(({ name, input }) => (input as { title?: string }).title ?? name)).toEqual(['first', 'first', 'x', 'ab', 'lock', 'abc'])
  })
})

describe('order', () => {
  // Shows L22.
  it('is that in which they were made, in as few requests as it takes', async () => {
    const { outbox, sent } = page()
    const all = Array.from({ length: 600 }, (_, i) => `w${i}`)
    for (const name of all) outbox.add(write(name))
    await pass()
    expect(sent().map(({ length }) => length)).toEqual([250, 250, 100])
    expect(sent().flat()).toEqual(all)
  })

  it('a request has at most 256 KiB, in bytes', async () => {
    const { outbox, sent } = page()
    for (const name of ['a', 'b', 'c', 'large', 'd']) outbox.add(write(name, { input: 'ж'.repeat(name === 'large' ? 200_000 : 50_000) }))
    await pass()
    expect(sent()).toEqual([['a', 'b'], ['c'], ['large'], ['d']])
  })

  it('a request ends before a write that depends on one of its answers', async () => {
    const { outbox, sent } = page()
    outbox.add(write('create', { creates: ['card:x'] }))
    outbox.add(write('other', { needs: ['card:1'], before: { title: 'a' } }))
    outbox.add(write('rename', { needs: ['card:x'] }))
    outbox.add(write('move', { needs: ['card:x'] }))
    outbox.add(write('again', { needs: ['card:x'], before: { title: 'a' } }))
    await pass()
    expect(sent()).toEqual([['create', 'other'], ['rename', 'move'], ['again']])
  })

  // Shows L23.
  it('is kept by a write that is not done now, for as long as it takes', async () => {
    let up = false
    const { outbox, sent, state } = page(({ name }) => (up || name !== 'b' ? { done: 1 } : later()))
    for (const name of ['a', 'b', 'c']) outbox.add(write(name))
    await pass(3_600_000)
    expect(names(state().pending)).toEqual(['b', 'c'])
    expect(state().failed).toEqual([])
    expect(sent().flat().filter((name) => name === 'c')).toHaveLength(1)
    // Full jitter up to 30 s: some 240 tries in an hour at half of it.
    expect(sent().length).toBeGreaterThan(200)
    expect(sent().length).toBeLessThan(300)
    up = true
    await pass(15_000)
    expect(state().pending).toEqual([])
    expect(sent().slice(-2)).toEqual([['b'], ['c']])
  })

  it('the server says when to come again; the network may be back earlier', async () => {
    const { outbox, sent } = page(() => later('DRAINING', 20_000))
    outbox.add(write('a'))
    await pass(19_999)
    expect(sent()).toHaveLength(1)
    await pass(1)
    expect(sent()).toHaveLength(2)
    outbox.wake()
    await pass()
    expect(sent()).toHaveLength(3)
  })

  it('what waits is corrected by what is answered, before it is sent', async () => {
    const { outbox, requests, storage } = page(({ name }) => (name === 'create' ? { done: 7 } : later()), {
      correct: (waiting, { creates }, answer) => (waiting.needs?.[0] === creates?.[0] ? { ...waiting, needs: [`card:${answer}`] } : waiting),
    })
    outbox.add(write('create', { creates: ['card:x'] }))
    outbox.add(write('rename', { needs: ['card:x'] }))
    await pass()
    expect(requests.at(-1)).toMatchObject([{ name: 'rename', needs: ['card:7'] }])
    expect([...storage.texts.values()].join()).toContain('"needs":["card:7"]')
  })

  it('what is stored after an answer that it has not seen is corrected too', async () => {
    const correct: OutboxOptions['correct'] = (waiting, { creates }, answer) => (waiting.needs?.[0] === creates?.[0] ? { ...waiting, needs: [`card:${answer}`], before: { title: 'A' } } : waiting)
    const sender = page(() => ({ done: 7 }), { correct })
    const { storage } = sender
    let stored = () => {}
    const disk = new Promise<void>((resolve) => (stored = resolve))
    const tab = page(undefined, { correct, ready: () => false, storage: { get: (key) => storage.get(key), set: (key, text) => storage.set(key, text), delete: (key) => storage.delete(key), keys: () => disk.then(() => storage.keys()) } })
    const edit = write('edit', { needs: ['card:new'], before: { title: 'a' } })
    sender.outbox.add(write('add', { creates: ['card:new'] }))
    await pass(5)
    tab.outbox.add(edit)
    stored()
    await pass()
    await pass(1)
    tab.outbox.add({ ...edit, needs: ['card:7'] })
    await pass()
    // What the user sees later is what the database had.
    expect(tab.state().pending).toMatchObject([{ needs: ['card:7'], before: { title: 'A' } }, { needs: ['card:7'], before: { title: 'a' } }])
  })

  it('what is written after an answer costs nothing for it', async () => {
    const correct = vi.fn((waiting: Write) => waiting)
    const { outbox, state } = page(undefined, { correct })
    for (let i = 0; i < 50; i++) {
      outbox.add(write('a'))
      await pass()
    }
    expect(state().pending).toEqual([])
    expect(correct).not.toHaveBeenCalled()
  })

  it('a correction that throws stops nothing', async () => {
    const reported = vi.spyOn(console, 'error').mockImplementation(() => {})
    const { outbox, sent, state } = page(undefined, {
      correct() {
        throw new Error('a bug')
      },
    })
    outbox.add(write('create', { creates: ['card:x'] }))
    outbox.add(write('rename', { needs: ['card:x'] }))
    await pass()
    expect(sent()).toEqual([['create'], ['rename']])
    expect(state()).toMatchObject({ pending: [], durable: true })
    expect(reported).toHaveBeenCalled()
    reported.mockRestore()
  })

  it.each([[[undefined]], [null], [[{ done: 1 }, { done: 2 }, { done: 3 }]]])('an answer that is none, or too long, does no harm: %j', async (answer) => {
    let first = true
    const { outbox, state } = page(undefined, {
      async send(writes) {
        const now = first ? answer : writes.map(() => ({ done: 1 }))
        first = false
        return now as readonly Outcome[]
      },
    })
    outbox.add(write('a'))
    await pass(1000)
    expect(state()).toMatchObject({ pending: [], failed: [], durable: true })
  })

  it('a request that never ends is given up', async () => {
    let calls = 0
    const { outbox, state } = page(undefined, { send: async () => (calls++ ? [{ done: 1 }] : new Promise(() => {})) })
    outbox.add(write('a'))
    await pass()
    expect(state().sending).toBe(true)
    await pass(61_000)
    expect(state()).toMatchObject({ pending: [], sending: false })
  })
})

describe('a refused write', () => {
  // Shows L24.
  it('holds up no other, but for those to the record that it should have created', async () => {
    const { outbox, sent, state } = page(({ name }) => (name === 'create' ? no() : { done: 1 }))
    const { key } = outbox.add(write('create', { creates: ['card:x'] }))
    outbox.add(write('comment', { needs: ['card:x'], creates: ['comment:y'] }))
    outbox.add(write('like', { needs: ['comment:y'] }))
    outbox.add(write('other', { needs: ['card:1'] }))
    await pass()
    expect(sent()).toEqual([['create'], ['other']])
    expect(state()).toMatchObject({ pending: [], failed: [{ name: 'create' }, { name: 'comment', follows: key }, { name: 'like', follows: key }] })
    await pass(1)
    outbox.add(write('seen', { needs: ['card:x'] }))
    await pass()
    expect(sent().at(-1)).toEqual(['seen'])
    outbox.discard(key)
    expect(state().failed).toEqual([])
  })

  // Shows L25.
  it('keeps everything until it is retried, changed or discarded, over restarts too', async () => {
    const answer = ({ name, input }: Write) => (name === 'rename' && !(input as { title: string }).title ? no() : { done: 1 })
    const first = page(answer)
    const { key } = first.outbox.add({ name: 'rename', input: { title: '' } })
    first.outbox.add({ name: 'rename', input: { title: '' } })
    const at = Date.now()
    await pass()
    first.outbox.close()

    await pass(5000)
    const { outbox, state, requests } = page(answer, { storage: new Memory(first.storage.texts) })
    await pass()
    const error = { code: 'MUTATION_REFUSED', message: 'a card needs a title', reason: 'TITLE_EMPTY', at }
    expect(state().failed).toMatchObject([{ key, name: 'rename', input: { title: '' }, error }, { name: 'rename' }])
    expect(requests).toEqual([])
    outbox.retry(key, { title: 'a' })
    expect(state()).toMatchObject({ pending: [{ input: { title: 'a' } }], failed: [{ name: 'rename' }] })
    expect(state().pending[0]?.key).not.toBe(key)
    await pass()
    expect(state().pending).toEqual([])
    outbox.discard(state().failed[0]?.key as string)
    await pass(10_000)
    expect(state().failed).toEqual([])
    expect([...first.storage.texts]).toHaveLength(1)
  })

  it('that is discarded or retried twice takes no other along', async () => {
    const { outbox, sent, state } = page(() => no())
    const [a, b] = ['a', 'b', 'c'].map((name) => outbox.add(write(name)).key) as [string, string]
    await pass()
    for (let i = 0; i < 2; i++) void outbox.discard(a)
    expect(names(state().failed)).toEqual(['b', 'c'])
    for (let i = 0; i < 2; i++) outbox.retry(b)
    await pass()
    expect(sent()).toEqual([['a', 'b', 'c'], ['b']])
    expect(names(state().failed)).toEqual(['c', 'b'])
  })

  it('is retried together with what followed it, in order', async () => {
    let title = ''
    const { outbox, sent, state } = page(({ name }) => (name === 'create' && !title ? no() : { done: 1 }))
    outbox.add(write('create', { creates: ['card:x'] }))
    outbox.add(write('move', { needs: ['card:x'] }))
    await pass()
    title = 'a'
    outbox.retry(state().failed[1]?.key as string)
    await pass()
    expect(sent()).toEqual([['create'], ['create'], ['move']])
    expect(state()).toMatchObject({ pending: [], failed: [] })
  })

  // Shows L26.
  it.each([
    ['INTERNAL', 9, 120_000, 135_000],
    ['MUTATION_UNKNOWN', 20, 600_000, 635_000],
    ['NOT_FOUND', 20, 600_000, 635_000],
    ['METHOD_NOT_ALLOWED', 20, 600_000, 635_000],
  ])('%s is tried again for a while, then given up', async (code, tries, least, most) => {
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
    const { outbox, sent, state } = page(({ name }) => (name === 'poison' ? later(code) : { done: 1 }))
    outbox.add(write('poison'))
    outbox.add(write('next'))
    await pass(least)
    expect(names(state().pending)).toEqual(['poison', 'next'])
    await pass(most - least)
    expect(state()).toMatchObject({ pending: [], failed: [{ name: 'poison', error: { code: code === 'INTERNAL' ? 'MUTATION_STALLED' : code } }] })
    expect(warn).toHaveBeenCalledTimes(code === 'INTERNAL' ? 0 : 1)
    warn.mockRestore()
    const count = sent().flat().filter((name) => name === 'poison').length
    if (code === 'INTERNAL') expect(count).toBe(tries)
    else expect(count).toBeGreaterThan(tries)
  })

  it('is given up also when the clock was set back meanwhile', async () => {
    const { outbox, state } = page(() => later('INTERNAL'))
    outbox.add(write('a'))
    await pass(1000)
    vi.setSystemTime(Date.now() - 365 * 86_400_000)
    await pass(110_000)
    expect(state().failed).toHaveLength(1)
  })

  // Shows L26.
  it('is not given up within a minute, however often the network comes back', async () => {
    const { outbox, sent, state } = page(() => later('INTERNAL'))
    outbox.add(write('a'))
    for (let i = 0; i < 9; i++) {
      await pass(5000)
      outbox.wake()
    }
    expect(sent().length).toBeGreaterThan(9)
    expect(state().failed).toEqual([])
    await pass(60_000 * 60)
    expect(state().failed).toHaveLength(1)
  })
})

describe('bounds', () => {
  it('failed writes never fill the outbox: the oldest are evicted', async () => {
    const { outbox, state } = page(() => no())
    for (const name of 'abcdefg') {
      outbox.add(write(name, { input: 'x'.repeat(2 ** 20) }))
      await pass(1)
    }
    expect(names(state().failed)).toEqual([...'defg'])
  })

  // Shows L28.
  it('a write that is too much is refused before it shows', async () => {
    const { outbox, state } = page(() => undefined)
    for (let i = 0; i < 1000; i++) outbox.add(write(`w${i}`))
    expect(() => outbox.add(write('one more'))).toThrow('OUTBOX_FULL')
    expect(state().pending).toHaveLength(1000)
    outbox.clear()
    expect(state().pending).toEqual([])
    for (let i = 0; i < 4; i++) outbox.add(write('large', { input: 'x'.repeat(2 ** 20) }))
    expect(() => outbox.add(write('one more', { input: 'x'.repeat(2 ** 20) }))).toThrow('OUTBOX_FULL')
    expect(state().pending).toHaveLength(4)
  })

  // Shows L28.
  it('writes of a user wait for that user', async () => {
    const ann = page(() => undefined)
    ann.outbox.add(write('of ann'))
    await pass()
    ann.outbox.close()
    const storage = new Memory(ann.storage.texts)
    for (const other of [{ user: 'bob' }, { user: '' }, { server: 'wss://other.org/v1/socket' }]) {
      const { sent, state } = page(undefined, { storage, ...other })
      await pass(60_000)
      expect([sent(), state().pending]).toEqual([[], []])
    }
    const again = page(undefined, { storage })
    await pass()
    expect(again.sent()).toEqual([['of ann']])
  })
})

describe('the end of a page', () => {
  it('forgets what is discarded in one step, since there may be no other', async () => {
    const { outbox, storage } = page(() => undefined)
    outbox.add(write('a'))
    await pass()
    const keys = vi.spyOn(storage, 'keys')
    keys.mockImplementationOnce(async () => [...storage.texts.keys()]).mockImplementation(() => new Promise(() => {}))
    outbox.clear()
    outbox.close()
    await pass()
    const next = page(undefined, { storage: new Memory(storage.texts) })
    await pass(60_000)
    expect(next.sent()).toEqual([])
  })

  it('tells nobody of an answer that it finds then: another user may be there', async () => {
    const storage = new Memory()
    const first = page(() => undefined, { storage, ready: () => false })
    first.outbox.add(write('a'))
    await pass()
    const { sent } = page(undefined, { storage })
    await pass()
    expect(sent()).toEqual([['a']])
    first.outbox.close()
    await pass()
    expect(first.accepted).toEqual([])
  })

  /** Gives pages a localStorage that has room for so much. */
  function localTexts(room = Infinity) {
    const texts = new Proxy<Record<string, string>>({}, {
      set(texts, key, text: string) {
        if (text.length > room) throw new DOMException('no room', 'QuotaExceededError')
        return Reflect.set(texts, key, text)
      },
    })
    stubLocalStorage(texts)
    onTestFinished(() => void vi.unstubAllGlobals())
    return { texts, left: () => Object.values(texts).map((text) => names(JSON.parse(text) as Write[])) }
  }

  /** A browser whose disk is silent. Returns what localStorage has, and what ends the page. */
  function silentBrowser(room?: number) {
    const target = new EventTarget()
    vi.stubGlobal('addEventListener', target.addEventListener.bind(target))
    vi.stubGlobal('indexedDB', { open: () => ({}) })
    for (const name of ['navigator', 'BroadcastChannel']) vi.stubGlobal(name, undefined)
    return { ...localTexts(room), hide: () => target.dispatchEvent(new Event('pagehide')), back: () => target.dispatchEvent(new Event('pageshow')) }
  }
  const none = { storage: undefined as never }

  it('leaves what is not on disk yet for the next one', async () => {
    const { left, hide } = silentBrowser()
    for (const name of ['a', 'b']) page(undefined, none).outbox.add(write(name))
    await pass()
    hide()
    vi.clearAllTimers()
    // Without a disk: what was left is taken once.
    vi.stubGlobal('indexedDB', undefined)
    const next = page(undefined, none)
    await pass()
    expect([next.sent(), left()]).toEqual([[['a', 'b']], []])
  })

  it('leaves it also while it takes what the one before has left, and if there is no disk', async () => {
    const { left, hide } = silentBrowser()
    page(undefined, none).outbox.add(write('a'))
    hide()
    vi.clearAllTimers()
    const { outbox } = page(() => undefined, none)
    await pass()
    outbox.add(write('b'))
    hide()
    expect(left()).toEqual([['a'], ['b']])
    // The page lives on until it has taken 'a'.
    await pass(10_000)
    expect(left()).toEqual([['a', 'b']])
  })

  it('leaves what is written after that was told', () => {
    const { left, hide } = silentBrowser()
    const { outbox } = page(undefined, none)
    hide()
    outbox.add(write('a'))
    const { key } = outbox.add(write('b'))
    expect(left()).toEqual([['a', 'b']])
    void outbox.cancel(key)
    expect(left()).toEqual([['a']])
  })

  it('leaves also what was written while it waited for localStorage, and what was thrown away', async () => {
    const { texts, hide } = silentBrowser()
    const { outbox } = page(undefined, none)
    const { key } = outbox.add(write('a'))
    // Firefox runs other tasks meanwhile.
    let tasks = [() => outbox.add(write('b')), () => outbox.cancel(key), () => outbox.add(write('c'))]
    const busy = () => void tasks.shift()?.()
    stubLocalStorage(new Proxy(texts, {
      set: (texts, key, text: string) => (busy(), Reflect.set(texts, key, text)),
      ownKeys: (texts) => (busy(), Reflect.ownKeys(texts)),
      deleteProperty: (texts, key) => (busy(), Reflect.deleteProperty(texts, key)),
    }))
    hide()
    expect(tasks).toEqual([])
    expect(Object.values(texts).map((text) => names(JSON.parse(text) as Write[]))).toEqual([['b', 'c']])
  })

  it('leaves nothing any more once it is back', async () => {
    const { left, hide, back } = silentBrowser()
    const { outbox } = page(undefined, none)
    hide()
    back()
    outbox.add(write('a'))
    expect(left()).toEqual([])
  })

  it('leaves nothing that the user takes back once it is back', async () => {
    const { hide, back } = silentBrowser()
    const { outbox } = page(undefined, none)
    const { key } = outbox.add(write('a'))
    hide()
    back()
    await pass()
    void outbox.cancel(key)
    await pass()
    vi.clearAllTimers()
    vi.stubGlobal('indexedDB', undefined)
    const next = page(undefined, none)
    await pass()
    expect(next.sent()).toEqual([])
  })

  it('does not take a write from the tab that sends it, though it has a newer one of the same kind', async () => {
    localTexts()
    const storage = new Memory()
    let slow = false
    const one = page(undefined, { ready: () => false, storage: { get: (key) => storage.get(key), set: (key, text) => storage.set(key, text), delete: (key) => storage.delete(key), keys: () => (slow ? new Promise(() => {}) : storage.keys()) } })
    one.outbox.add(write('a', { merge: 'm' }))
    await pass()
    slow = true
    const two = page(undefined, {
      storage,
      async send(writes) {
        await new Promise((resolve) => setTimeout(resolve, 100))
        return writes.map(({ name }) => (name === 'a' ? no() : { done: 1 }))
      },
    })
    await pass(10)
    one.outbox.add(write('b', { merge: 'm' }))
    one.outbox.close()
    two.outbox.wake()
    await pass(1000)
    expect(names(two.state().failed)).toEqual(['a'])
  })

  it('leaves the outcomes that are not on disk yet, so that those writes are not pending again', async () => {
    localTexts()
    const storage = new Memory()
    const first = page(({ name }) => {
      storage.fault = 'dead'
      return name === 'a' ? { done: 7 } : no()
    }, { storage })
    first.outbox.add(write('a', { creates: ['card 1'] }))
    first.outbox.add(write('b'))
    first.outbox.add(write('c', { needs: ['card 1'] }))
    await pass()
    expect([first.sent(), first.accepted]).toEqual([[['a', 'b']], [['a', 7]]])
    first.outbox.leave()
    vi.clearAllTimers()

    const { state } = page(undefined, { storage: new Memory(storage.texts), ready: () => false, correct: (waiting, _, input) => ({ ...waiting, input }) })
    await pass()
    expect(state().pending).toMatchObject([{ name: 'c', input: 7 }])
    expect(state().failed).toMatchObject([{ name: 'b', error: { code: 'MUTATION_REFUSED', message: 'a card needs a title', reason: 'TITLE_EMPTY' } }])
  })

  it('leaves new writes first if there is no room for the outcomes', async () => {
    const { left } = localTexts(500)
    const storage = new Memory()
    const { outbox } = page(() => {
      storage.fault = 'dead'
      return { done: 'x'.repeat(500) }
    }, { storage })
    outbox.add(write('a'))
    await pass()
    outbox.add(write('b'))
    outbox.leave()
    expect(left()).toEqual([['b']])
  })

  it.each(['before', 'after'])('discarded writes stay discarded when storage hangs %s they were read', async (when) => {
    const { texts } = localTexts()
    const first = page(() => undefined)
    first.outbox.add(write('a'))
    await pass()
    first.outbox.close()
    const storage = new Memory(first.storage.texts)
    const { outbox, state } = page(() => undefined, { storage })
    if (when === 'after') await pass()
    storage.fault = 'hangs'
    outbox.add(write('b'))
    await pass(11_000)
    expect(state().durable).toBe(false)
    outbox.clear()
    outbox.close()
    // Another page finds no working storage either.
    const broken = page(undefined, { storage })
    await pass(11_000)
    broken.outbox.close()
    const next = page(undefined, { storage: new Memory(storage.texts) })
    next.outbox.add(write('c'))
    await pass(1000)
    expect([broken.sent(), next.sent(), texts]).toEqual([[], [['c']], {}])
  })

  it.each(['null', '7', '{"key":"x","name":"x","needs":7}', '{"key":"x","name":"x","creates":[null]}'])('skips the malformed stored entry %s', async (entry) => {
    localTexts().texts['x tidewire wss://example.org/v1/socket ann'] = `[${entry},{"key":"k","at":1,"name":"a","input":{}}]`
    const { outbox, sent, state } = page(undefined, { storage: new Memory(new Map([['tidewire wss://example.org/v1/socket ann outbox 1', entry]])) })
    outbox.add(write('b'))
    await pass()
    expect([sent().flat(), state().durable]).toEqual([['a', 'b'], true])
  })

  it('goes on when localStorage is forbidden meanwhile', async () => {
    const { texts } = localTexts()
    texts['x tidewire wss://example.org/v1/socket ann'] = JSON.stringify([{ key: 'k', at: 1, name: 'a', input: {} }])
    const storage = new Memory()
    const keys = storage.keys.bind(storage)
    vi.spyOn(storage, 'keys').mockImplementation(() => {
      const forbid = () => {
        throw new DOMException('no', 'SecurityError')
      }
      stubLocalStorage(new Proxy({}, { get: forbid, ownKeys: forbid }))
      return keys()
    })
    const { outbox, sent } = page(undefined, { storage })
    await pass()
    outbox.add(write('b'))
    await pass(60_000)
    expect(sent().flat()).toEqual(['a', 'b'])
  })

  it('takes nothing from others when there is no room for its own', () => {
    const { left, hide } = silentBrowser(300)
    page(undefined, none).outbox.add(write('a'))
    hide()
    page(undefined, none).outbox.add(write('b', { input: 'x'.repeat(300) }))
    hide()
    expect(left()).toEqual([['a']])
  })

  it('leaves what is not on disk yet when its user signs out, too', () => {
    const { left } = silentBrowser()
    const { outbox } = page(undefined, none)
    outbox.add(write('a'))
    outbox.close()
    expect(left()).toEqual([['a']])
  })

  it('sends nothing any more, whatever it was about to send', async () => {
    const storage = new Memory()
    const { outbox, sent } = page(undefined, { storage })
    await pass()
    outbox.add(write('a'))
    const set = storage.set.bind(storage)
    vi.spyOn(storage, 'set').mockImplementation(async (key, text) => {
      if (text.includes('sentAt')) outbox.close()
      await set(key, text)
    })
    await pass()
    expect(sent()).toEqual([])
  })

  // Shows L21.
  it('sends once what it has left, though it lives on and another one has taken it', async () => {
    const { texts } = localTexts()
    const storage = new Memory()
    let stored = () => {}
    const disk = new Promise<void>((resolve) => (stored = resolve))
    const requests: string[][] = []
    const options: Partial<OutboxOptions> = {
      async send(writes) {
        requests.push(names(writes))
        await new Promise((resolve) => setTimeout(resolve, 10))
        return writes.map(() => ({ done: 1 }))
      },
    }
    const slow = page(undefined, { ...options, storage: { get: (key) => storage.get(key), set: (key, text) => storage.set(key, text), delete: (key) => storage.delete(key), keys: () => disk.then(() => storage.keys()) } })
    texts['1 tidewire wss://example.org/v1/socket ann'] = JSON.stringify([slow.outbox.add(write('a'))])
    const other = page(undefined, { ...options, storage })
    await pass(20)
    stored()
    await pass(1000)
    expect(requests).toEqual([['a']])
    expect([slow.state().pending, other.state().pending]).toEqual([[], []])
  })
})

describe('storage', () => {
  // Shows L32.
  it.each(['full', 'all', 'hangs'] as const)('%s: writes go on in memory, and it is said', async (fault) => {
    const storage = new Memory()
    const { outbox, state, sent } = page(({ name }) => (name === 'b' ? no() : { done: 1 }), { storage })
    outbox.add(write('a'))
    await pass()
    expect(state().durable).toBe(true)
    storage.fault = fault
    outbox.add(write('b'))
    expect(names(state().pending)).toEqual(['b'])
    outbox.add(write('c'))
    await pass(10_000)
    expect(state()).toMatchObject({ durable: false, pending: [], failed: [{ name: 'b' }] })
    expect(sent()).toEqual([['a'], ['b', 'c']])
  })

  it('cleared under a running page: what it knows is put back', async () => {
    let online = false
    const { outbox, state, storage, sent } = page(() => (online ? { done: 1 } : undefined))
    outbox.add(write('a'))
    outbox.add(write('b'))
    await pass()
    storage.texts.clear()
    outbox.add(write('c'))
    await pass()
    expect(names(state().pending)).toEqual(['a', 'b', 'c'])
    expect([...storage.texts]).toHaveLength(4)
    online = true
    await pass(60_000)
    expect(sent().slice(-2)).toEqual([['a', 'b'], ['c']])
  })

  // Shows L31.
  it('what another version has left is sent with all that it had, or stays', async () => {
    const storage = new Memory()
    const old = page(() => undefined, { storage })
    old.outbox.add(write('a'))
    await pass()
    old.storage.fault = 'dead'
    const [name, text] = [...storage.texts].find(([, text]) => text.includes('"a"')) as [string, string]
    storage.texts.set(name, JSON.stringify({ ...JSON.parse(text), colour: 'blue' }))
    storage.texts.set(name.replace(/1$/, '2'), 'of a later version')
    const { outbox, requests } = page(undefined, { storage: new Memory(storage.texts) })
    outbox.add(write('b'))
    await pass()
    expect(requests).toMatchObject([[{ name: 'a', colour: 'blue' }], [{ name: 'b' }]])
    await pass(10_000)
    expect([...storage.texts.values()].slice(1)).toEqual(['of a later version'])
  })
})

describe('lists', () => {
  const list = (text = '') => ({ version: 1, epoch: 'e', key: ['id'], rows: [{ id: 1, text }], sum: '0' })
  const open = (storage = new Memory()) => ({ storage, lists: new StoredLists({ user: 'ann', server: 's', storage }) })

  it('are written at most once a second, the last of each, and are there for the next page', async () => {
    const { storage, lists } = open()
    for (let i = 0; i < 30; i++) {
      lists.put('board', list(String(i)))
      await pass(100)
    }
    const set = vi.spyOn(storage, 'set')
    for (let i = 0; i < 30; i++) {
      lists.put('board', list(String(i)))
      await pass(100)
    }
    expect(set.mock.calls.filter(([key]) => key.includes('board')).length).toBeLessThan(4)
    await pass(1000)
    expect(await open(storage).lists.get('board')).toEqual(list('29'))
    expect(await open(storage).lists.get('other')).toBeUndefined()
  })

  it('are written at once when that is asked for, and are there before', async () => {
    const { storage, lists } = open()
    lists.put('board', list())
    expect(await lists.get('board')).toEqual(list())
    expect(storage.texts.size).toBe(0)
    await lists.write()
    expect(storage.texts.size).toBe(2)
  })

  it('there are 200, the least used go first, and none that was not used for 30 days', async () => {
    const { storage, lists } = open()
    for (let i = 0; i < 200; i++) {
      lists.put(`l${i}`, list())
      if (i < 2) await pass(1000)
    }
    await pass(1000)
    expect(await lists.get('l0')).toBeDefined()
    await pass(1000)
    lists.put('one more', list())
    await pass(1000)
    expect(await lists.get('l1')).toBeUndefined()
    for (const key of ['l0', 'l2', 'one more']) expect(await lists.get(key)).toBeDefined()
    expect(storage.texts.size).toBe(201)
    await pass(1000)
    vi.setSystemTime(Date.now() + 31 * 86_400_000)
    expect(await lists.get('l0')).toBeUndefined()
    lists.put('new', list())
    await pass(1000)
    expect(storage.texts.size).toBe(2)
  })

  it.runIf(LONG)('they take 50 MiB, and one that is larger is left out', async () => {
    const { lists } = open()
    for (let i = 0; i < 6; i++) {
      lists.put(`l${i}`, list('x'.repeat(10 * 2 ** 20 - 200)))
      await pass(1000)
    }
    lists.put('huge', list('x'.repeat(51 * 2 ** 20)))
    await pass(1000)
    const kept = await Promise.all(['l0', 'l1', 'l2', 'l3', 'l4', 'l5', 'huge'].map(async (key) => !!(await lists.get(key))))
    expect(kept).toEqual([false, true, true, true, true, true, false])
  })

  // Shows L31.
  it('lists of another layout are dropped; the outbox beside them is not', async () => {
    const storage = new Memory()
    const { outbox } = page(() => undefined, { storage, server: 's' })
    outbox.add(write('a'))
    storage.texts.set('tidewire s ann lists of another layout', '{}')
    const { lists } = open(storage)
    expect(await lists.get('board')).toBeUndefined()
    lists.put('board', list())
    await pass(1000)
    expect([...storage.texts.keys()]).toEqual(['outbox 0', 'outbox 1', 'lists list board', 'lists index 1'].map((key) => `tidewire s ann ${key}`))
  })

  // Shows L32.
  it.each(['full', 'all', 'hangs'] as const)('storage that is %s: there are none, and nothing fails', async (fault) => {
    const { storage, lists } = open()
    storage.fault = fault
    lists.put('board', list())
    await pass(1000)
    const got = Promise.all([lists.get('board'), lists.clear()])
    await pass(30_000)
    expect(await got).toEqual([undefined, undefined])
    lists.close()
    await pass(30_000)
  })
})

describe('whatever happens', () => {
  // Shows L21, L22, L23, L24 and S38.
  it('each write has one effect or one place in the failed list, and the order stays', async () => {
    for (let seed = 1; seed <= sized(2, 60); seed++) {
      const random = seeded(seed)
      const texts = new Map<string, string>()
      const [effects, refused, order]: [Set<string>, Set<string>, string[]] = [new Set(), new Set(), []]
      let busy = 0
      const send: OutboxOptions['send'] = async (writes) => {
        busy++
        const outcomes: Outcome[] = []
        for (const { key, name } of writes) {
          await new Promise((resolve) => setTimeout(resolve, random() * 10))
          const dice = random()
          if (dice < 0.15) {
            outcomes.push(later())
            break
          }
          if (!effects.has(key) && !refused.has(key)) {
            if (dice < 0.25) refused.add(key)
            else {
              effects.add(key)
              order.push(name)
            }
          }
          outcomes.push(refused.has(key) ? no() : { done: name })
        }
        busy--
        if (random() < 0.2) throw new TidewireError('CONNECTION_LOST')
        return outcomes
      }
      const open = () => {
        const storage = new Memory(texts)
        return { storage, outbox: createOutbox({ user: 'ann', server: 's', storage, random, accepted() {}, send }) }
      }
      let now = open()
      const safe: string[] = []
      for (let i = 0; i < 60; i++) {
        const { key } = now.outbox.add(write(String(i)))
        const kept = stored(now.outbox).then(() => safe.push(key))
        if (random() < 0.7) await kept
        await pass(random() * 50)
        if (random() < 0.1) {
          now.storage.fault = 'dead'
          now = open()
        }
      }
      await pass(600_000)
      const { pending, failed } = now.outbox.state.getSnapshot()
      now.outbox.close()
      const wrong = safe.filter((key) => +effects.has(key) + +refused.has(key) !== 1)
      const lists = [failed.map(({ key }) => key).sort(), [...refused].sort()]
      expect({ seed, pending, wrong, order }).toEqual({ seed, pending: [], wrong: [], order: [...order].sort((a, b) => +a - +b) })
      expect(lists[0]).toEqual(lists[1])
      expect(busy).toBe(0)
    }
  })
})
