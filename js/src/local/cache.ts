import type { LinkedClient } from '../client.js'
import { canonical } from '../query/checksum.js'
import { digest, type List, WITHDRAWN } from '../query/list.js'
import type { SharedQuery } from '../query/query.js'
import type { Shape } from '../socket/frames.js'
import { type CachedList, type CachedLists, stringify } from './disk.js'

// As much text as a page leaves for the next one to begin with. It is read and written while the
// page waits.
const MAX_LEFT = 500_000

/** Of a paginated query, only the first window is stored. */
const isLaterWindow = ({ _shape, _input }: SharedQuery) => _shape?.page && 'reverse' in (_input as object)

/**
 * Shows lists as the user saw them last, until the server answers, and keeps what the page has. The
 * server is told what the page begins with: it sends the difference, or all if that is none. `left`
 * is what the page before has left, by name: it is there at once, and the storage takes a while.
 * With `only`, queries of other names are not kept.
 */
export function createCache(client: LinkedClient, lists: CachedLists, left: ReadonlyMap<string, CachedList>, only: readonly string[] | undefined, identity?: string) {
  const asked = new WeakSet<object>()
  const kept = new WeakMap<object, List>()
  let closed = false

  const nameOf = ({ name, _input }: SharedQuery) => canonical(identity ? [name, _input, identity] : [name, _input])
  const cached = ({ _shape: shape }: SharedQuery, list: List): CachedList => ({ version: list._version, epoch: list._epoch, key: list._key, rows: list._rows, sum: digest(list), shape })

  const each = (call: (query: SharedQuery) => void) =>
    client._each((one) => {
      if ('drifts' in one && !isLaterWindow(one as SharedQuery) && (!only || only.includes((one as SharedQuery).name))) call(one as SharedQuery)
    })

  return {
    /** Looks what has changed. Returns whether there are newer lists to keep. */
    _look(): boolean {
      let newer = false
      each((query) => {
        const { _list: list, _waiting: waiting } = query
        if (list) {
          if ((waiting && list._epoch !== WITHDRAWN) || kept.get(query) === list) return
          kept.set(query, list)
          newer = true
          lists.put(nameOf(query), cached(query, list))
        } else if (!asked.has(query) && /loading|stale/.test(query.getSnapshot().status)) {
          asked.add(query)
          const begin = (rows: CachedList | undefined) => {
            if (!Array.isArray(rows?.rows) || closed) return
            query._begin(rows, rows.shape as Shape | undefined)
            kept.set(query, query._list as List)
          }
          const name = nameOf(query)
          const rows = left.get(name)
          if (rows) begin(rows)
          else void lists.get(name).then(begin)
        }
      })
      return newer
    },

    /** Nobody looks any more. Gives what the next page begins with: names with lists, as JSON. */
    _leave(): readonly string[] {
      void lists.write()
      const texts: string[] = []
      let room = MAX_LEFT
      each((query) => {
        const { _list: list } = query
        // What a server has rendered may be another user's than the one who is known here.
        const text = list && kept.has(query) && stringify([nameOf(query), cached(query, list)])
        if (!text || text.length > room) return
        room -= text.length
        texts.push(text)
      })
      return texts
    },

    /** Results that are still being read are not shown any more. */
    _close(): void {
      closed = true
    },

    /** The user is gone, what was kept with them, and what lists began with. */
    _clear(): void {
      closed = true
      client._each((one) => asked.has(one) && one._forget())
      void lists.clear().then(lists.close)
    },
  }
}
