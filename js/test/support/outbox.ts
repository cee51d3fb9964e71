import { createStore } from '../../src/util/observable.js'
import type { TidewireError } from '../../src/util/error.js'
import { withdrawn } from '../../src/local/outbox-rows.js'
import type { FailedWrite, Outbox, OutboxOptions, OutboxState, Write } from '../../src/local/write.js'

/** An outbox in memory for one tab: it sends one write at a time, and tries again after 100 ms. */
export function memoryOutbox({ ready = () => true, renew = (write) => write, send, accepted, correct = (waiting) => waiting }: OutboxOptions): Outbox {
  const state = createStore<OutboxState>({ pending: [], failed: [], sending: false, durable: false })
  const end = new AbortController()
  let made = 0
  const set = (next: Partial<OutboxState>) => state._set({ ...state.getSnapshot(), ...next })
  const without = <W extends Write>(writes: readonly W[], key: string) => writes.filter((write) => write.key !== key)

  async function step(): Promise<void> {
    const [oldest] = state.getSnapshot().pending
    if (!oldest || state.getSnapshot().sending || end.signal.aborted) return
    if (!ready()) {
      setTimeout(() => void step(), 100)
      return
    }
    const first = oldest.sentAt ? oldest : renew(oldest)
    set({ sending: true, pending: state.getSnapshot().pending.map((write) => (write === oldest ? first : write)) })
    const outcome = await send([first], end.signal).then(([one]) => one, () => undefined)
    if (end.signal.aborted) return
    if (!outcome || 'later' in outcome) {
      const sentAt = !outcome || outcome.uncertain ? (first.sentAt ?? Date.now()) : first.sentAt
      set({ sending: false, pending: state.getSnapshot().pending.map((write) => (write.key === first.key && sentAt ? { ...write, sentAt } : write)) })
      setTimeout(() => void step(), 100)
      return
    }
    if ('again' in outcome) {
      set({ sending: false, pending: state.getSnapshot().pending.map((write) => (write.key === first.key ? { ...write, ...outcome.again } : write)) })
      return step()
    }
    if ('done' in outcome) accepted(first, outcome.done)
    const { pending, failed } = state.getSnapshot()
    const rest = without(pending, first.key)
    if ('done' in outcome) set({ sending: false, pending: rest.map((write) => correct(write, first, outcome.done)) })
    else set({ sending: false, pending: rest, failed: [...failed, failedOf(first, outcome.no)] })
    void step()
  }

  const failedOf = (write: Write, { code, cause, reason }: TidewireError): FailedWrite => ({ ...write, error: { code, message: cause, ...(reason && { reason }), at: Date.now() } })

  const self: Outbox = {
    state,
    add(write) {
      const one = { ...write, key: `box/${++made}`, at: Date.now() }
      const { pending, sending } = state.getSnapshot()
      const replaced = pending.filter(({ merge }, i) => merge && merge === write.merge && (i || !sending))
      set({ pending: [...pending.filter((other) => !replaced.includes(other)), one] })
      void step()
      return one
    },
    async cancel(key) {
      const { pending, sending } = state.getSnapshot()
      const at = pending.findIndex((write) => write.key === key)
      if (at < 0 || (sending && !at)) return false
      const gone = withdrawn(pending, key)
      set({ pending: pending.filter((write) => !gone.has(write.key)) })
      return true
    },
    retry(key, input) {
      const { failed } = state.getSnapshot()
      const { error: _, key: __, at: ___, ...write } = failed.find((write) => write.key === key) as FailedWrite
      set({ failed: without(failed, key) })
      self.add({ ...write, ...(input !== undefined && { input }) })
    },
    discard: async (key) => set({ failed: without(state.getSnapshot().failed, key) }),
    abandon() {},
    leave() {},
    wake: () => void step(),
    close: () => end.abort(),
    clear: () => set({ pending: [], failed: [] }),
  }
  return self
}
