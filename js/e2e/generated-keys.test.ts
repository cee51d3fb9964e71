// Inserts whose key the database generates and whose values it rewrites, while no response comes.
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  type Client,
  type MutationRef,
  type Observable,
  paginate,
  type QueryRef,
  type QueryState,
} from '../src/index.js'
import { local } from '../src/local/index.js'
import type { RunningTestServer } from '../src/testing/node.js'
import { startGeneratedApp } from './generated-app.js'
import { startPostgres } from './postgres.js'

const table = (key: string) =>
  `CREATE TABLE items (id ${key} PRIMARY KEY, list int NOT NULL, author text NOT NULL, title text NOT NULL);`
const SCHEMAS = {
  SQLite: `${table('integer')}
CREATE TRIGGER rewrite AFTER INSERT ON items WHEN new.author = 'ann'
BEGIN UPDATE items SET title = title || '!' WHERE id = new.id; END;`,
  PostgreSQL: `${table('serial')}
CREATE FUNCTION rewrite() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN new.title = new.title || '!'; RETURN new; END $$;
CREATE TRIGGER rewrite BEFORE INSERT ON items FOR EACH ROW WHEN (new.author = 'ann') EXECUTE FUNCTION rewrite();`,
}
const CONFIG = `
entities: [{name: item, from: items, writable: [list, title]}]
queries:
  - {name: items, entity: item, where: list = $list, order: id, guard: public}
  - {name: newest, entity: item, where: list = $list, order: id DESC, guard: public}
  - {name: paged, entity: item, where: list = $list, order: id, page: {size: 2, max: 4}, guard: public}
mutations:
  - {name: add, entity: item, insert: {list: $list, author: $actor.id, title: $title}, guard: public}
  - name: addAll
    guard: public
    steps: [{entity: item, each: $titles, insert: {list: $list, author: $actor.id, title: $item}}]
  - {name: edit, entity: item, update: {title: $title}, conflict: server-wins, guard: public}
`
type Item = { id: number | string; author: string; title: string }
type Api = Record<'items' | 'newest' | 'paged', (input: object) => QueryRef<Item>> &
  Record<'add' | 'addAll' | 'edit', (input: object) => MutationRef>

function gate() {
  let open = () => {}
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  return { open, opened }
}

/** Holds the requests of outboxes, and then their responses. Other clients use another path. */
function holdWrites() {
  const network = { requests: gate(), responses: gate(), sent: 0, applied: 0 }
  const send = fetch
  vi.stubGlobal('fetch', async (url: string, request: RequestInit) => {
    if (!/\/mutations(\?|$)/.test(url) || !String(request.body).includes('"key"')) return send(url, request)
    network.sent++
    await network.requests.opened
    const response = await send(url, request)
    network.applied++
    await network.responses.opened
    return response
  })
  onTestFinished(() => void vi.unstubAllGlobals())
  return network
}

/** Records every state of a query. */
function watch(client: Client, ref: QueryRef<Item>, query: Observable<QueryState<Item>> = client.query(ref)) {
  const states: { status: string; texts: string[] }[] = []
  query.subscribe(({ status, rows }) => {
    states.push({ status, texts: rows.map(({ author, title }) => `${author} ${title}`).sort() })
  })
  return {
    states,
    shows: (texts: string[], status = 'live') =>
      expect.poll(() => states.at(-1), { interval: 10 }).toEqual({ status, texts }),
    /** From the first state that has the row, each has it once, whether rewritten or not. */
    expectOnce(text: string): void {
      const copies = states.map(({ texts }) => texts.filter((one) => one.startsWith(text)).length)
      expect(copies.join(''), JSON.stringify(states)).toMatch(/^0*1+$/)
    },
  }
}

describe.each(['SQLite', 'PostgreSQL'] as const)('on %s', (engine) => {
  let postgres: Awaited<ReturnType<typeof startPostgres>>
  let app: RunningTestServer
  let api: Api
  let list = 0

  beforeAll(async () => {
    if (engine === 'PostgreSQL') postgres = await startPostgres()
    const started = await startGeneratedApp(SCHEMAS[engine], CONFIG, postgres?.url)
    app = started.app
    api = await import(started.definitions)
  })
  afterAll(async () => {
    await app?.close()
    await postgres?.stop()
  })

  describe.each([
    ['websocket', false],
    ['websocket', true],
    ['stream', true],
    ['poll', false],
  ] as const)('over %s, with instant: %s', (transport, instant) => {
    function open(texts = new Map<string, string>()) {
      const option = local({ instant, persist: true, storage: texts })
      const client = app.as('ann', { local: option, transports: [transport] })
      onTestFinished(() => client.close())
      return client
    }
    const addAsBob = (title: string) => app.as('bob').mutate(api.add({ list, title })).accepted

    it("shows a rewritten row once, and another user's equal row, also in a later query and page", async () => {
      list++
      const network = holdWrites()
      const texts = new Map<string, string>()
      const ann = open(texts)
      const first = watch(ann, api.items({ list }))
      await first.shows([])
      const write = ann.mutate(api.add({ list, title: 'milk' }))
      await expect.poll(() => network.sent).toBe(1)
      await addAsBob('milk')
      await first.shows(['ann milk', 'bob milk'])

      network.requests.open()
      const both = ['ann milk!', 'bob milk']
      await expect.poll(() => network.applied).toBe(1)
      const later = watch(ann, api.newest({ list }))
      await later.shows(both)
      await first.shows(both)
      const reloaded = watch(open(new Map(texts)), api.items({ list }))
      await reloaded.shows(both)

      network.responses.open()
      await write.settled
      for (const view of [first, later, reloaded]) {
        await view.shows(both)
        view.expectOnce('ann milk')
        view.expectOnce('bob milk')
      }
      for (const { status, texts } of [...later.states, ...reloaded.states]) {
        if (status === 'live') expect(texts).toHaveLength(2)
      }
    })

    it('names the rows of a batch and of steps, which can be edited before the response', async () => {
      list++
      const network = holdWrites()
      network.requests.open()
      const ann = open()
      const view = watch(ann, api.items({ list }))
      await view.shows([])
      ann.mutate(api.add({ list, title: 'a' }))
      ann.mutate(api.addAll({ list, titles: ['b', 'c'] }))
      ann.mutate(api.add({ list, title: 'd' }))
      await view.shows(['ann a!', 'ann b!', 'ann c!', 'ann d!'])
      const [row] = ann.query(api.items({ list })).getSnapshot().rows
      const edit = ann.mutate(api.edit({ id: row?.id, title: 'a2' }))
      network.responses.open()
      await edit.settled
      await view.shows(['ann a2', 'ann b!', 'ann c!', 'ann d!'])
      for (const title of 'abcd') view.expectOnce(`ann ${title}`)
    })

    it('shows a rewritten row once in windows that grow and move before the response', async () => {
      list++
      for (const title of 'abcde') await addAsBob(title)
      const network = holdWrites()
      network.requests.open()
      const ann = open()
      const pages = paginate(ann, api.paged({ list }))
      const view = watch(ann, api.paged({ list }), pages)
      await view.shows(['bob a', 'bob b'])
      const write = ann.mutate(api.add({ list, title: 'f' }))
      await expect.poll(() => network.applied).toBe(1)
      pages.loadMore()
      await view.shows(['bob a', 'bob b', 'bob c', 'bob d'])
      pages.loadMore()
      await view.shows(['ann f!', 'bob c', 'bob d', 'bob e'])
      await expect.poll(() => pages.getSnapshot().hasMore).toBe(false)
      pages.jumpToEnd()
      await view.shows(['ann f!', 'bob e'])
      network.responses.open()
      await write.settled
      view.expectOnce('ann f')
    })
  })
})
