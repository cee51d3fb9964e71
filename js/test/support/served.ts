import { vi } from 'vitest'
import type { Columns } from '../../src/local/index.js'
import { type Filter, type Issue, issues, shapeOf, type Tab } from './device.js'
import { settle } from './fake.js'
import { sumOf } from './table.js'

type Frame = Columns & { type: string }

/** Records the status and the keys that a list shows, with `new` for a temporary one. */
export function watch(tab: Tab, filter: Filter = {}): string[] {
  return record(tab, filter).states
}

function record(tab: Tab, filter: Filter) {
  const states: string[] = []
  const stop = tab.client.query(issues(filter)).subscribe(({ status, rows }) => {
    const state = [status, ...rows.map(({ id }) => (typeof id === 'string' ? 'new' : id))].join(' ')
    if (state !== states.at(-1)) states.push(state)
  })
  return { states, stop }
}

export const sentBy = (tab: Tab, type: string) =>
  tab.world.sockets.flatMap(({ sent }) => sent).filter((frame) => frame.type === type)

/** Opens a query whose frames the test sends. */
export async function serveByHand(tab: Tab) {
  tab.network = 'silent'
  const { states, stop } = record(tab, { project: 0 })
  await settle()
  const { socket } = tab.world
  const sid = sentBy(tab, 'subscribe').at(-1)?.sid
  let version = 0
  const send = (frame: Frame) => socket.reply({ qid: 'q', ...frame })
  function change(rows: Issue[], frame: Frame): void {
    version++
    send({ version, sum: sumOf(rows), ...frame })
  }
  send({ type: 'subscribed', sid, shape: shapeOf({ project: 0 }) })
  return {
    states,
    stop,
    reply: (frame: Frame) => send({ sid, ...frame }),
    snapshot: (rows: Issue[], more = {}) => change(rows, { type: 'snapshot', epoch: 'e', key: ['id'], rows, ...more }),
    patch: (rows: Issue[], op: object) => change(rows, { type: 'patch', ops: [op] }),
    reached() {
      const lists = Object.fromEntries(
        ['q', ...tab.subscriptions.keys()].map((qid) => [qid, { offset: 1, epoch: 'e' }]),
      )
      socket.reply({ type: 'reached', id: sentBy(tab, 'reach').at(-1)?.id, lists })
    },
    async found(data = {}) {
      await vi.advanceTimersByTimeAsync(150)
      socket.reply({ type: 'found', id: sentBy(tab, 'lookup').at(-1)?.id, data })
      await settle()
    },
  }
}
export type Served = Awaited<ReturnType<typeof serveByHand>>
