import { TidewireError } from '../util/error.js'
import { freeze } from '../util/freeze.js'
import { attempt, createStore } from '../util/observable.js'
import { createBackoff } from '../util/backoff.js'
import { randomId } from '../util/id.js'
import { sameIdentity } from '../protocol/identity.js'
import { encodeJSON } from '../util/json.js'
import { createTimer } from '../util/timer.js'
import { openChannel } from '../client/tabs.js'
import { faultDelay, MAX_DELAY_MS, REQUEST_TIMEOUT_MS } from '../mutation/retry.js'
import { handedOver } from './baseline.js'
import { type Disk, kept as keep, nameOf, openDisk } from './disk.js'
import { readLeftovers, type Tombstone, unstoredOutcomes } from './leftovers.js'
import { abandoned, added, answered, attributed, batched, cancelled, changed, discarded, evicted, failed, followed, isTooLarge, judged, type Known, MAX_TEXT, MAX_WRITES, parsed, type Result, type Row, type Rows, retried, textOf, waits, withdrawn } from './outbox-rows.js'
import { sameRows } from './record-set.js'
import { Recovery } from './recovery.js'
import type { Outbox, OutboxOptions, OutboxState } from './write.js'

// An answer stays on disk for so long: every tab that runs has read it then.
const DONE_MS = 10_000
// A tab that sends says so at once when it is asked, also while it waits. One that the system has
// stopped keeps its lock and says nothing.
const SILENCE_MS = 5000
// A request without an answer is given up, and its writes are sent again. The request's own timeout
// comes first.
const SEND_MS = REQUEST_TIMEOUT_MS + 500

type Change = (rows: Rows) => Rows

const handingOver = (change: Change): Change => (rows) => handedOver(rows, change(rows))

function without(rows: Rows, others: Rows): Rows {
  const keys = new Set(others.map(({ key }) => key))
  return rows.filter(({ key }) => !keys.has(key))
}

/**
 * What tabs say to each other: there is something to read; the network is back. The tab that sends
 * says whether a request is under way, and makes an `offer` when it is idle beside writes that it
 * cannot send. A tab that can send them then asks it to `yield` the lock.
 */
type News = 'changed' | 'wake' | 'offer' | 'yield' | boolean

/**
 * Keeps the writes of a user until they are answered, and sends them in order.
 *
 * # Truth
 * What lies on disk is true, for all tabs. A change is a function of the rows. It is shown at once,
 * and applied in one transaction to what is on disk then: so it does not matter what another tab
 * has done meanwhile. Tabs only tell each other that there is something to read.
 *
 * # Sending
 * The tab that has the lock sends, one request at a time. That a write is sent is on disk before it
 * is sent. After a crash the next tab finds it there, and sends it again with the same key, which
 * has no second effect. For the same reason a lock may be taken from a tab that is stopped, and
 * where there are no locks every tab sends.
 *
 * # Without a disk
 * When storage fails, is full or does not answer, the tab goes on with what it knows, and sends
 * that itself: `durable` is false. It keeps trying the storage, and merges its rows with those of
 * other tabs when that works again. If the storage was only cleared, the tabs put back what they
 * know.
 *
 * # A page that goes
 * It has no time for the disk, so it leaves its last writes in localStorage. Firefox runs other
 * tasks while a script waits for localStorage, even this page's own: all is in order before each
 * access, and is looked at anew after it.
 */
export function createOutbox(options: OutboxOptions): Outbox {
  const { storage, send, accepted, owns = () => true, canSend = () => true, random = Math.random } = options
  const name = nameOf(options)
  const state = createStore<OutboxState>({ pending: [], failed: [], sending: false, durable: true })

  const device = openDisk(options, () => void step())
  /** The device while it works, and otherwise the way back to it. */
  let disk: Disk | undefined = device
  let recovery: Recovery | undefined
  /** What was on disk when this tab last looked, the changes since, and both together. */
  let known: Known = { _rows: [] }
  let changes: readonly Change[] = []
  let rows: Rows = []
  /** New writes that are not in `rows` yet: a loop of writes makes one change. */
  let fresh: Row[] = []
  /** The number and size of the pending writes, while there are fresh ones. */
  let load = { _count: 0, _size: 0 }
  /** What storage held when it last worked. */
  let stored: Rows = []
  /** A `clear` that has not reached storage, which may hold writes that this tab never read. */
  let cleared: Tombstone | undefined
  /** The keys of the writes that the state has as pending, and whose answer was not told. */
  let unanswered = new Set<string>()
  const id = randomId()
  let count = 0

  // One step is under way, and one more takes all that comes meanwhile.
  let running = Promise.resolve()
  let next: Promise<void> | undefined

  let leading = false
  let release = () => {}
  let request: AbortController | undefined
  /** The key of the write that is in flight or waits for its retry. */
  let head: string | undefined
  let offered = false
  let sendingElsewhere = false
  /** What this tab told last. */
  let said: News = false
  const backoff = createBackoff(random, { maxMs: MAX_DELAY_MS })
  const pause = createTimer()
  const silence = createTimer()
  const cleaning = createTimer()
  const end = new AbortController()
  const closed = () => end.signal.aborted
  /** The page goes, and may write until it is gone. */
  let going = false
  const locks = storage ? undefined : globalThis.navigator?.locks
  const channel = storage ? undefined : openChannel(name)

  const correct = (waiting: Row, write: Row, answer: unknown): Row => (sameIdentity(waiting.identity, write.identity) && attempt(() => options.correct?.(waiting, write, answer))) || waiting

  /** Something has to wait, which is not to be thrown away. Some browsers ask the user: once. */
  let persist = () => {
    persist = () => {}
    globalThis.navigator?.storage?.persist?.().catch(() => {})
  }

  const newKey = () => `${id}/${++count}`

  /** Makes the fresh writes a change. */
  function fold(): void {
    if (!fresh.length) return
    const writes = fresh
    fresh = []
    // The user has seen what this tab was told. What another one has stored corrects the writes.
    const heard = rows.filter(({ done }) => done)
    void change((rows) => {
      const news = without(rows.filter(({ done }) => done), heard)
      const corrected = without(writes, rows).map((write) => news.reduce((write, other) => correct(write, other, other.done?.answer), write))
      return writes.some(({ merge }) => merge) ? corrected.reduce(added, rows) : [...rows, ...corrected]
    })
  }

  function show(): void {
    for (const row of rows) {
      const { key, done } = row
      // Who has closed this is another user by now, perhaps.
      if (done && unanswered.delete(key) && !closed()) attempt(() => accepted(row, done.answer))
    }
    const old = state.getSnapshot()
    const now: OutboxState = {
      pending: kept(old.pending, rows.filter(waits)),
      failed: kept(old.failed, rows.filter(failed)),
      sending: !!request || sendingElsewhere,
      durable: !!disk,
    }
    unanswered = new Set(now.pending.map(({ key }) => key))
    state._set(freeze(now))
    if (going) leave()
  }

  function change(edit: Change): Promise<void> {
    const next = handingOver(edit)
    fold()
    changes = [...changes, next]
    rows = followed(next(rows))
    show()
    return step()
  }

  /** Brings the changes to disk, reads what others have done, and sends what is to be sent. */
  function step(): Promise<void> {
    return (next ??= running = running.then(run))
  }

  /**
   * What is not on disk yet is left for the next step of any page: new writes, the keys of those
   * that the user has taken back or thrown away, and if there is room the outcomes of sent ones.
   */
  function leave(): void {
    fold()
    going = true
    const now = rows
    const more = without(now.filter(waits), disk ? stored : [])
    // One that a new write has replaced may be on its way: that is for `added` to see.
    const gone = without(stored, now).filter(({ merge }) => !merge || !more.some((row) => row.merge === merge))
    const late = [...(cleared ? [cleared] : []), ...gone.map(({ key }) => ({ key })), ...more]
    // Also when there is nothing to leave. If its process ends too, Firefox stops a page's scripts
    // within a millisecond, but hardly ever once one has asked for localStorage.
    const put = (entries: readonly object[]) => keep(`${id} ${name}`, entries[0] && JSON.stringify(entries))
    const outcomes = unstoredOutcomes(now, stored)
    if (!outcomes[0] || !put([...late, ...outcomes])) put(late)
    if (late[0]) tell()
    if (now !== rows) leave()
  }

  async function run(): Promise<void> {
    const left = readLeftovers(name, correct)
    next = undefined
    changes = [handingOver(left._apply), ...changes]
    const clearing = cleared
    let taken = changes
    let batch: Row[] = []
    const work: Change = (rows) => {
      // Also what has come since: an answer, for one, without which its write is sent again.
      taken = changes
      const now = Date.now()
      const current = attributed(taken.reduce((rows, change) => change(rows), rows), options.vouches, now)
      const all = evicted(followed(current)).filter(({ done }) => !done || Math.abs(now - done.at) < DONE_MS)
      // The write that held up the others was given up, in whichever tab.
      if (head && !all.some((row) => row.key === head && !row.error)) {
        head = undefined
        pause._clear()
        request?.abort()
      }
      batch = leading && !request && !pause._on && !closed() ? [...batched(all.filter(owns), options.rebases?.())] : []
      if (batch.length && options.ready?.() === false) {
        batch = []
        pause._set(backoff._next(), step)
        persist()
        // Another tab may be better off.
        if (disk) resign()
      }
      return all.map((row) => {
        const at = batch.indexOf(row)
        if (row.sentAt || at < 0) return row
        const next = (batch[at] = attempt(() => options.renew?.(row)) ?? row)
        return { ...next, sentAt: now }
      })
    }
    const ours = known._rows
    const returning = recovery
    const attempted = rows
    try {
      if (disk) known = await disk._run('outbox', (shelf) => changed(shelf, known, work))
      else if (returning?._state === 'responds') {
        const merged: Change = (theirs) => work(returning._merge(stored, ours, theirs.filter(({ at }) => at > (clearing?.clearedAt ?? 0))))
        known = await device._run('outbox', (shelf) => changed(shelf, { ...known, _rows: stored }, merged))
        disk = device
        recovery = undefined
        resign()
      } else if (!closed()) returning?._probe(() => device._run('outbox', (shelf) => shelf._get(0)), step)
    } catch {
      disk = undefined
      recovery ??= new Recovery()
      recovery._failed([...stored, ...attempted, ...rows])
      if (!globalThis.indexedDB) channel?.close()
      release()
      lead()
    }
    fold()
    if (disk) stored = known._rows
    else known = { _rows: work(known._rows), _life: known._life }
    if (disk && cleared === clearing) cleared = undefined
    changes = changes.slice(taken.length)
    rows = changes.reduce((rows, change) => followed(change(rows)), known._rows)
    left._remove(!!disk)
    if (batch.length && !closed()) void deliver(batch)
    if (known._news || (leading && said !== !!request)) tell()
    if (leading && !closed() && rows.some(({ done }) => done)) cleaning._set(DONE_MS, step)
    negotiate()
    show()
  }

  /** Moves the lock towards a tab that can send what waits. */
  function negotiate(): void {
    if (!disk || closed() || request) return
    const pending = rows.filter(waits)
    const first = pending.find(owns)
    if (leading) {
      if (!pending.every(owns) || (first && !canSend(first))) channel?.postMessage('offer')
    } else if (offered && first && canSend(first) && !pause._on) {
      offered = false
      channel?.postMessage('yield')
    }
  }

  function resign(): void {
    release()
    leading = false
    campaign(end)
  }

  async function deliver(batch: Rows): Promise<void> {
    const { signal } = (request = new AbortController())
    const limit = setTimeout(() => request?.abort(), SEND_MS)
    head = batch[0]?.key
    let results: readonly Result[]
    try {
      const answer = await new Promise<readonly Result[]>((resolve, reject) => {
        signal.onabort = () => reject('the request was aborted')
        // The tab's claims may have changed while storage was written.
        if (batch.every(owns)) send(batch, signal).then(resolve, reject)
        else resolve([])
      })
      results = batch.slice(0, answer.length).map((row, i) => judged(row, answer[i] as Result))
    } catch (error) {
      results = [{ later: error instanceof TidewireError ? error : new TidewireError('CONNECTION_FAILED', { cause: String(error) }), uncertain: batch.length }]
    }
    clearTimeout(limit)
    request = undefined
    if (signal.aborted && closed()) return
    const at = Date.now()
    const last = results.at(-1)
    if (results.some(({ later }) => !later)) backoff._failures = 0
    if (!last || last.later) {
      const { key = head, tries = 0 } = batch[results.length - 1] ?? {}
      head = key
      pause._set(last?.afterMs ?? (last?.fault ? faultDelay(tries + 1, random) : last?.later?.retryAfterMs || backoff._next()), step)
      persist()
    } else head = undefined
    void change((rows) => answered(rows, batch, results, at, correct))
  }

  function tell(news: News = leading ? !!request : 'changed'): void {
    if (!disk) return
    said = news
    channel?.postMessage(news)
    if (!leading && !silence._on) silence._set(SILENCE_MS, takeOver)
  }

  function takeOver(): void {
    // Stealing succeeds at once, unless the locks themselves do not respond.
    silence._set(SILENCE_MS, lead)
    campaign({ steal: true })
  }

  /** This tab sends from now on. */
  function lead(): void {
    leading = true
    sendingElsewhere = offered = false
    silence._clear()
    void step()
  }

  function campaign(how: LockOptions): void {
    if (!locks) return lead()
    const held = () => {
      if (!disk || closed()) return undefined
      lead()
      return new Promise<void>((resolve) => (release = resolve))
    }
    locks.request(name, how, held).catch(() => {
      if (!disk || closed()) return
      // There are no locks for this page, or another tab took it for dead. Then the lock that it
      // had waited for before is still asked for.
      if (!leading) return lead()
      leading = false
      if (!how.steal) campaign(how)
    })
  }

  if (channel) {
    channel.onmessage = ({ data }: MessageEvent<News>) => {
      if (!disk) return
      if (data === 'yield') return void (leading && !request && resign())
      if (data === 'offer') {
        // Without locks every tab sends.
        if (leading) return
        offered = true
      } else if (typeof data === 'boolean') {
        sendingElsewhere = data
        silence._clear()
      } else if (leading) tell()
      if (data === 'wake') pause._clear()
      void step()
    }
  }
  if (!storage) globalThis.addEventListener?.('pagehide', leave, end)
  globalThis.addEventListener?.('pageshow', () => {
    going = false
    keep(`${id} ${name}`)
    void step()
  }, end)
  campaign(end)
  tell()
  void step()

  return {
    state: {
      subscribe: state.subscribe,
      getSnapshot() {
        fold()
        return state.getSnapshot()
      },
    },
    add(write) {
      const row = parsed(encodeJSON({ ...write, key: newKey(), at: Date.now() })) as Row
      if (isTooLarge(textOf(row))) {
        throw new TidewireError('BODY_TOO_LARGE', { cause: 'on Android, a stored write has at most 1 MB' })
      }
      if (row.merge) fold()
      const counted = fresh.length ? [row] : added(rows, row).filter(waits)
      const { _count = 0, _size = 0 } = fresh.length ? load : {}
      const next = { _count: _count + counted.length, _size: counted.reduce((sum, row) => sum + textOf(row).length, _size) }
      if (next._count > MAX_WRITES || next._size > MAX_TEXT) {
        throw new TidewireError('OUTBOX_FULL', { cause: `${next._count - 1} writes are pending; the outbox holds ${MAX_WRITES} writes and 5 MiB` })
      }
      load = next
      if (fresh.push(row) === 1) queueMicrotask(fold)
      if (going) fold()
      return row
    },
    leave,
    abandon(key) {
      const at = Date.now()
      void change((rows) => abandoned(rows, key, at))
    },
    async cancel(key) {
      fold()
      if (!withdrawn(rows, key).size) return false
      await change((rows) => cancelled(rows, key))
      return !known._rows.some((row) => row.key === key)
    },
    retry(key, input, before) {
      const [again, at, copy] = [newKey(), Date.now(), input === undefined ? input : JSON.parse(encodeJSON(input))]
      const edits = { ...(copy !== undefined && { input: copy }), ...(before && { before }) }
      void change((rows) => retried(rows, key, again, at, edits, options.convert))
    },
    discard: (key) => change((rows) => discarded(rows, key)),
    wake() {
      pause._clear()
      tell('wake')
      void step()
    },
    close() {
      leave()
      end.abort()
      for (const timer of [pause, silence, cleaning]) timer._clear()
      request?.abort()
      void step().then(() => {
        device._close()
        channel?.close()
        release()
      })
    },
    clear() {
      request?.abort()
      cleared = { key: '', clearedAt: Date.now() }
      // In one step: the page may end now.
      void change(() => [])
    },
  }
}

/** The old array if it has the same. */
function kept<T>(old: readonly T[], now: readonly T[]): readonly T[] {
  return sameRows(old, now) ? old : now
}
