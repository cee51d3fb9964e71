// @vitest-environment happy-dom
import { createElement as h } from 'react'
import { renderToString } from 'react-dom/server'
import { createRoot } from 'solid-js'
import { expect, it, onTestFinished } from 'vitest'
import { createSSRApp } from 'vue'
import { renderToString as renderVue } from 'vue/server-renderer'
import * as react from '../../src/bindings/react.js'
import * as solid from '../../src/bindings/solid.js'
import * as vue from '../../src/bindings/vue.js'
import { defineQuery, type InitialRows, type PagedState, paginate } from '../../src/index.js'
import { World } from '../support/fake.js'

type Row = { id: number }
const chat = defineQuery<{ from?: object; reverse?: boolean }, Row>('chat')

/** What `read` returns for a window of two rows. */
const read = (...ids: number[]): InitialRows => ({
  version: 1,
  epoch: 'e',
  key: ['id'],
  rows: ids.map((id) => ({ id })),
  sum: '0000000000000000',
  window: 2,
})

const textOf = ({ rows, hasMore, hasPrevious }: Pick<PagedState<Row>, 'rows' | 'hasMore' | 'hasPrevious'>) =>
  [hasPrevious && 'previous', ...rows.map(({ id }) => id), hasMore && 'more'].filter(Boolean).join(' ')

function Page({ input, ...options }: { input: Parameters<typeof chat>[0] } & react.PagedQueryOptions) {
  return textOf(react.usePagedQuery(chat(input), options))
}

function newClient() {
  const { client } = new World()
  onTestFinished(() => client.close())
  return client
}

it.each([
  [{}, [1, 2, 3], '1 2 more'],
  [{}, [1, 2], '1 2'],
  [{ from: { id: 5 } }, [5, 6, 7], 'previous 5 6 more'],
  [{ reverse: true }, [9, 8, 7], 'previous 8 9'],
])('a server renders the window %j of %j as the browser will', async (input, ids, want) => {
  const client = newClient()
  const initial = read(...ids)
  expect(renderToString(h(Page, { input, initial, client }))).toBe(want)

  const setup = () => {
    const { rows, hasMore, hasPrevious } = vue.usePagedQuery(chat(input), { initial, client })
    return () => textOf({ rows: rows.value, hasMore: hasMore.value, hasPrevious: hasPrevious.value })
  }
  expect(await renderVue(createSSRApp({ setup }))).toBe(want)

  expect(textOf(paginate(client, chat(input), { initial }).getSnapshot())).toBe(want)
})

it('bindings with signals have the jumps', () => {
  const client = newClient()
  createRoot((dispose) => {
    const { jumpTo, jumpToStart, jumpToEnd } = solid.usePagedQuery(chat({}), { client })
    expect([jumpTo, jumpToStart, jumpToEnd].map((move) => typeof move)).toEqual(['function', 'function', 'function'])
    dispose()
  })
})
