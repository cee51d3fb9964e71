import type { LinkedClient } from '../client/client.js'
import { canonical } from '../util/checksum.js'
import { CORRECTED, digest, type List, WITHDRAWN } from '../query/list.js'
import { queriesOf, type SharedQuery } from '../query/shared-query.js'
import { localOf } from './local-query.js'
import { stringify } from './disk.js'
import type { Keeper } from './keeper.js'
import { addNews, corrected, type News } from './news.js'
import type { Overlay } from './overlay.js'
import { sameRows } from './record-set.js'
import { type CachedList, correctedList, listKey } from './stored-list.js'
import type { StoredLists } from './stored-lists.js'

// As much text as a page leaves for the next one to begin with. It is read and written while the
// page waits.
const MAX_LEFT = 500_000
/** After news of this many records, results come from storage, which has been corrected. */
const MAX_LEFT_NEWS = 10_000
/** How many restored results are refreshed without a listener. */
const MAX_REFRESHED = 16
/** How many results a page with `instant` restores before it opens them. */
const MAX_RESTORED = 64

/** Of a paginated query, only the first window is stored. */
const isLaterWindow = ({ _shape, _input }: SharedQuery) => _shape?.page && 'reverse' in (_input as object)

/**
 * Shows lists as the user saw them last, until the server answers, and keeps what the page has. The
 * server is told what the page begins with: it sends the difference, or all if that is none. `left`
 * is what the page before has left, by name: it is there at once, and the storage takes a while.
 * With `only`, queries of other names are not kept. With a `keeper`, the device has exactly the
 * results of the tab that wrote last, and a new page restores them all.
 */
export function createCache(client: LinkedClient, overlay: Overlay, lists: StoredLists, left: Map<string, CachedList>, only: readonly string[] | undefined, identity?: string, keeper?: Keeper) {
  const asked = new WeakSet<object>()
  const kept = new WeakMap<object, List | undefined>()
  /** The form in which each live result was given to storage. */
  const lastPut = new WeakMap<List, CachedList>()
  /** The queries whose rows an earlier client has stored, without saying for which definition. */
  const inherited = new WeakSet<SharedQuery>()
  const live = new WeakSet<object>()
  const newest = new WeakSet<List>()
  /** Restored results that the server has not answered yet, the newest last. */
  const unconfirmed = new Set<SharedQuery>()
  const sinceLeft: News = new Map()
  /** The stored definitions of restored queries that the application has not asked for yet. */
  const presumed = new WeakMap<SharedQuery, string | undefined>()
  const defined = new WeakSet<SharedQuery>()
  /** With a keeper: the names of the results that this page has last asked the device to hold. */
  let held: readonly string[] | undefined
  /** The rows that are left out of stored results. */
  let omitted = new Set<string>()
  let hasRestoredAll = false
  let closed = false

  const nameOf = ({ name, _input }: SharedQuery) => canonical(identity ? [name, _input, identity] : [name, _input])
  const definitionOf = ({ _fingerprint }: SharedQuery) => _fingerprint ?? client._options.build ?? ''
  const whole = (query: SharedQuery, list: List): CachedList => ({ version: list._version, epoch: list._epoch, key: list._key, rows: list._rows, sum: digest(list), shape: query._shape, origin: query._origin, definition: presumed.has(query) || inherited.has(query) ? presumed.get(query) : definitionOf(query) })
  const persisted = () => queriesOf(client).filter((query) => !isLaterWindow(query) && (!only || only.includes(query.name)))

  const { _results: results } = overlay._store

  /** A result as the device is to have it. */
  function cached(query: SharedQuery, list: List): CachedList {
    const { _shape: shape } = query
    const deletions: News = new Map(results._within(localOf(query), [...omitted]).map((name) => [name, null]))
    const rows = shape && deletions.size ? corrected(shape, shape.params, list._rows, deletions) : list._rows
    return { ...whole(query, list), unaware: [overlay._awareUntil(), Date.now()], ...(rows !== list._rows && { rows, version: 0, epoch: CORRECTED }) }
  }

  /** Whether the page's code can read a stored result. */
  const fits = (query: SharedQuery, definition: string | undefined) => (definition === undefined ? !query._fingerprint : definition === definitionOf(query))

  function begin(query: SharedQuery, stored: CachedList | undefined, from: 'handover' | 'storage'): void {
    // Once the kept results are current, no row is shown that the server has not vouched for.
    if (!stored || closed || query._list || keeper?._phase === 'current') return
    if (keeper && !defined.has(query)) presumed.set(query, stored.definition)
    else if (!fits(query, stored.definition)) return
    client._hub.batch(() => {
      if (stored.definition === undefined) inherited.add(query)
      overlay._unaware.set(nameOf(query), stored.unaware ?? [0, Date.now()])
      query._begin(stored, { shape: stored.shape, origin: stored.origin })
      // The page that left the handover may not have lived to store it.
      kept.set(query, from === 'storage' ? query._list : undefined)
      if (from === 'storage' && stored.definition !== undefined) newest.add(query._list as List)
      if (!keeper) unconfirmed.add(query)
      else if (!query._listening) keeper._close(query)
      const [oldest] = unconfirmed
      if (unconfirmed.size > MAX_REFRESHED) unconfirmed.delete(oldest as SharedQuery)
    })
  }

  function restore(query: SharedQuery): void {
    asked.add(query)
    const name = nameOf(query)
    const handed = left.get(name)
    left.delete(name)
    if (Array.isArray(handed?.rows) && lists._knowsAll) begin(query, correctedList(name, handed, sinceLeft), 'handover')
    else void lists.get(name).then((stored) => begin(query, stored, 'storage'))
  }

  /** Restores results by name, so that they can answer other queries. */
  function restoreAll(names: readonly string[]): void {
    for (const name of closed ? [] : names.slice(0, MAX_RESTORED).reverse()) {
      const [query, input, owner] = JSON.parse(name) as [string, never, string?]
      if (owner !== (identity || undefined) || (only && !only.includes(query))) continue
      const known = queriesOf(client).find((one) => nameOf(one) === name)
      const shared = known ?? (client.query({ query, input }) as unknown as SharedQuery)
      if (!known) defined.delete(shared)
      if (!asked.has(shared)) restore(shared)
    }
  }

  const holding = () => persisted().filter((query) => query._list && !localOf(query)._withheld)

  /** The results that the device is to hold. One that is not live stays as it is stored. */
  function holdings(): Map<string, CachedList | undefined> | undefined {
    if (closed || keeper?._phase !== 'current') return undefined
    return new Map(holding().map((query) => [nameOf(query), query._waiting || localOf(query)._unvetted ? undefined : cached(query, query._list as List)]))
  }

  /** Deletes the results that the page no longer holds. Returns whether its set has changed. */
  function prune(): boolean {
    const names = closed ? [] : holding().map(nameOf)
    if (held && sameRows(names, held)) return false
    const gone = (held ?? [...left.keys()]).filter((name) => !names.includes(name))
    held = names
    left.clear()
    lists._correct(new Map(gone.map((name) => [listKey(name), null])), false)
    lists._holdOnly(holdings)
    return true
  }

  /** Stored rows may have crashed their view. Only a new result ends that for the next visit. */
  function refresh(): void {
    for (const query of unconfirmed) {
      const isAbandoned = query._unused() && client._context.connection.connected
      if (isAbandoned || !query._waiting) unconfirmed.delete(query)
      if (isAbandoned) client.read({ query: query.name, input: query._input as never }, { offline: false }).catch(() => {})
    }
  }

  /** What the device is to have of a result that stops being live. */
  function finalForm(query: SharedQuery): CachedList | undefined {
    const { _list: list, _origin: origin } = query
    if (!list || kept.get(query) !== list) return undefined
    // Any tab's news deletes a computed result from storage, even one that it leaves unchanged. And
    // a restored result may have been stored without its origin.
    const mayBeLacking = origin && (origin.reads || !lastPut.has(list))
    return mayBeLacking ? cached(query, list) : lastPut.get(list)
  }

  /** Stores the live results, and then the applied writes that they may lack. */
  function write(ending: readonly SharedQuery[], unsettled: News): void {
    lists._seal(
      ending.flatMap((query) => {
        const list = finalForm(query)
        return list ? [[nameOf(query), list] as const] : []
      }),
    )
    lists._correct(unsettled, false)
    void lists.write()
  }

  return {
    /** Leaves these rows out from now on. */
    _omit(names: readonly string[]): void {
      const before = omitted
      omitted = new Set(names)
      const changed = [...before, ...names].filter((name) => before.has(name) !== omitted.has(name))
      for (const query of persisted()) {
        if (!query._waiting && kept.has(query) && results._within(localOf(query), changed).length) kept.set(query, undefined)
      }
    },

    /** Stores the results that have changed. Returns whether there were any. */
    _store(): boolean {
      let newer = keeper?._phase === 'current' && prune()
      let isUrgent = false
      for (const query of persisted()) {
        const { _list: list, _waiting: waiting } = query
        const isWithdrawn = list?._epoch === WITHDRAWN
        if (!list || (waiting && !isWithdrawn) || (localOf(query)._unvetted && !isWithdrawn) || kept.get(query) === list) continue
        kept.set(query, list)
        left.delete(nameOf(query))
        inherited.delete(query)
        const stored = cached(query, list)
        lastPut.set(list, stored)
        lists.put(nameOf(query), stored)
        newer = true
        isUrgent ||= isWithdrawn
      }
      if (isUrgent) lists._leave()
      return newer
    },

    /** Writes what came from results that are no longer live, before later news can outdate it. */
    _seal(unsettled: () => News): void {
      const queries = queriesOf(client)
      const ended = queries.filter((query) => query._waiting && live.has(query))
      for (const query of queries) if (!query._waiting) live.add(query)
      for (const query of ended) live.delete(query)
      if (ended.length) write(ended, unsettled())
    },

    /** Loads the results of new queries. */
    _load(): void {
      if (keeper?._phase === 'current') return
      if (keeper && !hasRestoredAll) {
        hasRestoredAll = true
        for (const query of persisted()) defined.add(query)
        restoreAll([...left.keys()])
        void lists._keys().then((names) => client._hub.batch(() => restoreAll(names)))
      }
      for (const query of persisted()) {
        if (!query._list && !asked.has(query) && /loading|stale/.test(query.getSnapshot().status)) restore(query)
      }
      refresh()
    },

    _correct(news: News, from: SharedQuery | undefined): void {
      lists._correct(news, !!only && !!from && !only.includes(from.name))
      if (sinceLeft.size > MAX_LEFT_NEWS) left.clear()
      if (left.size) addNews(sinceLeft, news)
      else sinceLeft.clear()
    },

    _check(query: SharedQuery): void {
      const isUnfit = presumed.has(query) && !fits(query, presumed.get(query))
      defined.add(query)
      presumed.delete(query)
      if (isUnfit) kept.delete(query)
      if (!query._list || !query._waiting || !isUnfit) return
      query._replace({ version: 0, epoch: CORRECTED, key: [], rows: [], sum: '' })
    },

    _isNewest: (list: List): boolean => newest.has(list),

    /**
     * Nobody looks any more. Gives what the next page begins with: names with lists, as JSON.
     * `unsettled` has the applied writes that the lists may still lack.
     */
    _leave(unsettled: News): readonly string[] {
      write(persisted().filter(({ _waiting }) => !_waiting), unsettled)
      lists._leave()
      const { _knowsAll: knowsAll } = lists
      const texts: string[] = []
      let room = MAX_LEFT
      for (const query of persisted()) {
        // What a server has rendered may be another user's than the one who is known here.
        if (!query._list || !kept.has(query) || localOf(query)._withheld || (query._waiting && !knowsAll)) continue
        const list = correctedList(nameOf(query), cached(query, query._list), unsettled)
        const text = list && stringify([nameOf(query), list])
        if (!text || text.length > room) continue
        room -= text.length
        texts.push(text)
      }
      return texts
    },

    /** Results that are still being read are not shown any more. */
    _close(): void {
      closed = true
      void lists.write()
    },

    /** The user is gone, what was kept with them, and what lists began with. */
    _clear(): void {
      closed = true
      for (const query of queriesOf(client)) if (asked.has(query)) query._forget()
      void lists.clear().then(() => lists.close())
    },
  }
}
