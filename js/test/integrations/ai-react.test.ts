// @vitest-environment happy-dom
import { act, createElement } from 'react'
import { createRoot } from 'react-dom/client'
import { renderToString } from 'react-dom/server'
import { expect, it, onTestFinished } from 'vitest'
import { defineQuery, type InitialRows } from '../../src/index.js'
import { useLiveChat } from '../../src/integrations/ai/react.js'
import { createTestClient } from '../../src/testing/index.js'

Object.assign(globalThis, { IS_REACT_ACT_ENVIRONMENT: true })

function rowOf(id: string, time: string, stream: string | null = null) {
  const message = { id, role: 'user', parts: [] }
  const status = stream ? 'streaming' : 'complete'
  return { id, chat: 'a', position: 1, author: 'ann', message, status, stream, claim: null, version: 1, time }
}

const turns = defineQuery<{ chat: string }, ReturnType<typeof rowOf>>('turns')

function Chat({ id, initial }: { id: string; initial?: InitialRows }) {
  const { messages, status } = useLiveChat({ id, query: turns({ chat: id }), initial })
  return `${status}: ${messages.map(({ row, parts }) => `${row?.time}/${parts.length}`)}`
}

function Paged({ initial }: { initial: InitialRows }) {
  const { messages, hasOlder } = useLiveChat({ id: 'a', query: turns({ chat: 'a' }), initial })
  return `${hasOlder} ${messages.map(({ id }) => id)}`
}

function setUp() {
  const client = createTestClient({ user: 'ann' })
  const place = document.createElement('div')
  const root = createRoot(place)
  onTestFinished(async () => {
    await act(async () => root.unmount())
    client.close()
  })
  const render = (props: Parameters<typeof Chat>[0]) => act(async () => root.render(createElement(Chat, props)))
  return { client, place, render }
}

it("gives each message its query's row, also while it is written", async () => {
  const { client, place, render } = setUp()
  await render({ id: 'a' })
  await act(() => client.setRows(turns({ chat: 'a' }), [rowOf('q.reply', '9:01', 'reply.a.1'), rowOf('q', '9:00')]))
  await act(() => client.setStream('reply.a.1', [{ type: 'text-start', id: '0' }]))
  expect(place.textContent).toBe('streaming: 9:00/0,9:01/1')
})

it('renders the initial rows on a server and in the page, but not for another chat', async () => {
  const { place, render } = setUp()
  const rows = [rowOf('q.reply', '9:01'), rowOf('q', '9:00')]
  const initial = { version: 1, epoch: 'e', key: ['id'], rows, sum: 0 } as unknown as InitialRows
  expect(renderToString(createElement(Chat, { id: 'a', initial }))).toBe('ready: 9:00/0,9:01/0')
  await render({ id: 'a', initial })
  expect(place.textContent).toBe('ready: 9:00/0,9:01/0')
  await render({ id: 'b', initial })
  expect(place.textContent).toBe('loading: ')
})

it('renders only the window of initial rows that are paginated, and says that older ones follow', () => {
  setUp()
  const rows = [rowOf('q.reply', '9:01'), rowOf('q', '9:00'), { ...rowOf('p', '8:00'), position: 0 }]
  const initial = { version: 1, epoch: 'e', key: ['id'], rows, sum: 0, window: 2 } as unknown as InitialRows
  expect(renderToString(createElement(Paged, { initial }))).toBe('true q,q.reply')
})
