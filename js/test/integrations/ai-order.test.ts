import { expect, it, onTestFinished, vi } from 'vitest'
import { createChatHandler, type StoredChatRow } from '../../src/integrations/ai/index.js'
import { inOrder } from '../../src/integrations/ai/order.js'

const turn = (id: string, position: number, more = {}) => ({ id, position, message: '{}', ...more })
const timed = (id: string, position: number, created_at: unknown) => turn(id, position, { body: null, created_at })
const plain = (id: string, created_at: unknown) => ({ id, position: null, message: null, body: 'Hi', created_at })

it.each<[string, object[]]>([
  ['by position without the column body', [turn('b', 1, { created_at: 2 }), turn('a', 2, { created_at: 1 })]],
  ['questions of one position by id', [turn('a', 1), turn('a.reply', 1), turn('a-', 1), turn('a-.reply', 1)]],
  ['a reply right behind its question', [timed('q', 1, 1), timed('q.reply', 1, 3), plain('p', 2)]],
  ['a reply without its question by its own time', [plain('p', 2), timed('q.reply', 1, 3), plain('a', 4)]],
  ['by time where positions have begun again', [timed('q', 7, 1), plain('p', 2), timed('a', 1, 3)]],
  ['by position where times are equal', [timed('q', 1, 1), timed('a', 2, 1)]],
  ['a plain message with the id of a reply by its own time', [plain('q', 1), plain('z', 2), plain('q.reply', 3)]],
  ['a row without a time last', [plain('p', 2), plain('a', undefined), plain('b', null)]],
  ['by the name that an ORM gives', [2, 1].map((n) => ({ id: `p${n}`, body: 'Hi', createdAt: new Date(-n) }))],
  [
    'times of any spelling',
    ['2026-03-01T11:00:00+02:00', '2026-03-01 09:00:01', '2026-03-01T09:00:01.5Z', '2026-03-01T09:00:01.55Z'].map(
      (time, i) => plain(`p${9 - i}`, time),
    ),
  ],
])('orders %s', (_, rows) => {
  vi.stubEnv('TZ', 'Asia/Tokyo')
  onTestFinished(() => void vi.unstubAllEnvs())
  const stored = rows as StoredChatRow[]
  expect(inOrder(stored)).toEqual(rows)
  expect(inOrder([...stored].reverse())).toEqual(rows)
})

it('names the columns that a plain message lacks', async () => {
  const onError = vi.fn()
  const storage = { load: async () => [{ id: 'p', body: 'Hi' }] } as never
  const server = { url: 'http://127.0.0.1:1', key: 'key' }
  const POST = createChatHandler({ server, storage, authorize: () => 'ann', reply: vi.fn(), onError })
  const body = JSON.stringify({ chat: 'a', action: { type: 'stop', id: 'q' } })
  const headers = { 'content-type': 'application/json' }
  expect((await POST(new Request(server.url, { method: 'POST', headers, body }))).status).toBe(500)
  expect(String(onError.mock.calls[0])).toMatch(/"p" has no message.*body and created_at/)
})
