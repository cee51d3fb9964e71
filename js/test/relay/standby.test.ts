import { expect, it, vi } from 'vitest'
import type { Page } from '../../src/relay/page.js'
import { Standby } from '../../src/relay/standby.js'

it('asks the server again for a page that opens a rejected channel, and tells all of the access', () => {
  const channel = 'team.1'
  const [send, tellFirst, tellSecond] = [vi.fn(), vi.fn(), vi.fn()]
  const pageWith = (_tell: unknown) => ({ _tell }) as Page
  const standby = new Standby(send)
  const rejection = { type: 'refused', sid: 'r1', channel, code: 'TOPIC_FORBIDDEN', standby: true }
  standby._keep(rejection, new Map([[pageWith(tellFirst), '1']]))

  standby._answer(pageWith(tellSecond), { type: 'subscribe', sid: '2', channel, standby: true })
  expect(send.mock.calls).toEqual([[{ type: 'subscribe', sid: 'r1', channel, standby: true }]])

  standby._take({ type: 'subscribed', sid: 'r1', channel })
  expect(tellFirst).toHaveBeenLastCalledWith({ type: 'granted', sid: '1', channel })
  expect(tellSecond).toHaveBeenLastCalledWith({ type: 'granted', sid: '2', channel })
})
