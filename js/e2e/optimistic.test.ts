// Generated optimistic updates and batches, against the real server.
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import {
  type AnyRow,
  basedOn,
  type Client,
  defineMutation,
  type MutationRef,
  paginate,
  type QueryRef,
} from '../src/index.js'
import { type LocalOptions, local } from '../src/local/index.js'
import { register } from '../src/mutation/registry.js'
import type { MutationOptions } from '../src/mutation/types.js'
import type { RunningTestServer } from '../src/testing/node.js'
import { startGeneratedApp } from './generated-app.js'
import { startPostgres } from './postgres.js'

const schema = (serial: string, time: string) => `
CREATE TABLE tickets (id text PRIMARY KEY, title text NOT NULL CHECK (title <> ''), votes int NOT NULL DEFAULT 0);
CREATE TABLE notes (id ${serial} PRIMARY KEY, ticket text NOT NULL, body text NOT NULL CHECK (body <> ''));
CREATE TABLE likes (ticket text, who text, PRIMARY KEY (ticket, who));
CREATE TABLE slots (id text PRIMARY KEY, starts ${time} NOT NULL UNIQUE, label text);`
const CONFIG = `
entities:
  - {name: ticket, from: tickets, writable: [title]}
  - {name: tally, from: tickets, visible: "TRUE", columns: [votes]}
  - {name: note, from: notes, visible: ticket IN (SELECT id FROM tickets WHERE title <> $actor.id), write: "TRUE", writable: [ticket, body]}
  - {name: like, from: likes, visible: "TRUE"}
  - {name: slot, from: slots, writable: [starts, label]}
queries:
  - name: tickets
    entity: ticket
    where: lower(title) <> 'hidden'
    order: id
    include:
      notes: {count: note, by: {ticket: id}, where: body <> 'draft'}
      urgent: {count: note, by: {ticket: id}, where: lower(body) = 'urgent'}
    guard: public
  - {name: ticket, entity: ticket, where: id = $id, guard: public}
  - {name: tallies, entity: tally, order: id, guard: public}
  - {name: notes, entity: note, order: id, guard: public}
  - {name: pages, entity: note, order: id, page: {size: 2, max: 8}, guard: public}
  - {name: slots, entity: slot, guard: public}
  - {name: total, entity: note, where: ticket = $ticket AND body <> 'draft', values: {n: count(*)}, guard: public}
  - {name: lanes, entity: note, group: ticket, values: {n: count(*)}, order: n DESC, guard: public}
  - {name: latest, entity: note, group: ticket, values: {n: count(*), last: max(id)}, guard: public}
  - {name: longest, entity: note, group: ticket, values: {n: count(*)}, order: n DESC, limit: 1, guard: public}
  - {name: labels, entity: slot, group: label, values: {n: count(*)}, order: n, guard: public}
mutations:
  - {name: create, entity: ticket, insert: {id: $id, title: $title}, guard: public}
  - {name: rename, entity: ticket, update: {title: $title}, conflict: server-wins, accept: ACCESS_ESCALATION, guard: public}
  - {name: drop, entity: ticket, delete: true, accept: ACCESS_ESCALATION, guard: public}
  - {name: addNote, entity: note, insert: {ticket: $ticket, body: $body}, guard: public}
  - {name: editNote, entity: note, update: {ticket: $ticket, body: $body}, guard: public}
  - name: like
    steps:
      - {entity: like, insert: {ticket: $id, who: $actor.id}}
      - {entity: tally, key: {id: $id}, increment: {votes: 1}}
    guard: authenticated
  - {name: unlike, entity: like, delete: true, guard: public}
  - {name: book, entity: slot, upsert: {id: $id, starts: $starts, label: $label}, on: [starts], guard: public}
  - {name: relabel, entity: slot, update: {label: $label}, guard: public}
`
type Queries = 'tickets' | 'ticket' | 'tallies' | 'notes' | 'pages' | 'slots' | Totals
type Totals = 'total' | 'lanes' | 'latest' | 'longest' | 'labels'
type Mutations = 'create' | 'rename' | 'drop' | 'addNote' | 'editNote' | 'like' | 'unlike' | 'book' | 'relabel'
type Generated = Record<Queries, (input?: AnyRow) => QueryRef> & Record<Mutations, (input: AnyRow) => MutationRef>

const until = (check: () => unknown) => vi.waitUntil(check, { interval: 5, timeout: 60_000 })
const send = fetch

/** Lets writes commit, and keeps their responses back until the returned function is called. */
function holdResponses(): () => void {
  let release = () => {}
  const released = new Promise<void>((resolve) => {
    release = resolve
  })
  vi.spyOn(globalThis, 'fetch').mockImplementation(async (url, init) => {
    const response = await send(url, init)
    if (String(url).includes('/mutations')) await released
    return response
  })
  return release
}

/** Records each different value of a column over all rows of a query, from its first result on. */
async function watch(client: Client, ref: QueryRef, column: string): Promise<string[]> {
  const shown: string[] = []
  client.query(ref).subscribe(({ rows, status }) => {
    const text = rows.map((row) => row[column]).join()
    if (status === 'live' && text !== shown.at(-1)) shown.push(text)
  })
  await until(() => shown.length)
  return shown
}

const outcomes = (client: Client, writes: MutationRef[]) =>
  Promise.all(
    writes.map((write) =>
      client.mutate(write).settled.then(
        () => 'ok',
        (error) => error.reason ?? error.code,
      ),
    ),
  )

describe.each(['SQLite', 'PostgreSQL'])('on %s', (engine) => {
  let postgres: Awaited<ReturnType<typeof startPostgres>>
  let app: RunningTestServer
  let api: Generated
  let users = 0

  beforeAll(async () => {
    if (engine === 'PostgreSQL') postgres = await startPostgres()
    if (engine === 'PostgreSQL' && !postgres) throw new Error('PostgreSQL is not installed')
    const tables = postgres ? schema('serial', 'timestamptz') : schema('integer', 'text')
    const started = await startGeneratedApp(tables, CONFIG, postgres?.url)
    app = started.app
    api = await import(started.definitions)
  })
  afterAll(async () => {
    await app?.close()
    await postgres?.stop()
  })
  beforeEach(async () => {
    users++
    await app.sql(`DELETE FROM tickets; DELETE FROM notes; DELETE FROM likes; DELETE FROM slots;
      INSERT INTO tickets (id, title) VALUES ('a', 'A'), ('b', 'B'); INSERT INTO notes (ticket, body) VALUES ('a', 'hi')`)
    await open(null).read(api.tickets())
  })
  afterEach(() => void vi.restoreAllMocks())

  function open(options: LocalOptions | null = {}, Socket: unknown = WebSocket) {
    const client = app.as(`user${users}`, {
      WebSocket: Socket as never,
      ...(options ? { local: local({ storage: new Map<string, string>(), ...options }) } : { batchWrites: true }),
    })
    onTestFinished(() => client.close())
    return client
  }

  /** Waits until a client has the patches of all commits so far. */
  async function catchUp(client: Client, committed: string): Promise<void> {
    await until(async () => (await app.sql(committed)).length)
    const titles = await watch(client, api.tickets(), 'title')
    await app.sql("UPDATE tickets SET title = 'seen' WHERE id = 'b'")
    await until(() => titles.at(-1)?.includes('seen'))
  }

  describe.each([
    ['the outbox', {}],
    ['a client with batchWrites', null],
  ])('%s', (_, options) => {
    it.each([true, false])('compares the row that a write is based on (held: %s)', async (isHeld) => {
      const client = open(options)
      await app.sql("UPDATE tickets SET title = 'theirs' WHERE id = 'a'")
      const titles = isHeld ? await watch(client, api.tickets(), 'title') : undefined
      await until(() => titles?.at(-1)?.includes('theirs') ?? true)
      const edit = (id: string, title: string) => basedOn({ id, title }, api.rename({ id, title: 'mine' }))
      await expect(client.mutate(edit('a', 'A')).accepted).rejects.toMatchObject({ code: 'CONFLICT' })
      await client.mutate(edit('b', 'B'))
      const stored = await app.sql('SELECT title FROM tickets ORDER BY id')
      expect(stored).toMatchObject([{ title: 'theirs' }, { title: 'mine' }])
    })

    it.each<[string, MutationOptions<AnyRow, unknown>]>([
      ['no options', {}],
      ['an optimistic update', { local: (tx, { id, title }) => tx.update('ticket', id as string, { title }) }],
    ])("a plain definition with %s overwrites its own edits, and nobody else's", async (_, definition) => {
      const rename = defineMutation('rename', definition)
      onTestFinished(() => register(api.rename as never))
      const client = open(options)
      const titles = await watch(client, api.ticket({ id: 'a' }), 'title')
      const own = ['one', 'two', 'three'].map((title) => rename({ id: 'a', title }))
      expect(await outcomes(client, own)).toEqual(['ok', 'ok', 'ok'])
      await until(() => titles.at(-1) === 'three')

      vi.spyOn(globalThis, 'fetch').mockImplementation(async (url, init) => {
        await app.sql("UPDATE tickets SET title = 'theirs' WHERE id = 'a'")
        return send(url, init)
      })
      expect(await outcomes(client, [rename({ id: 'a', title: 'mine' })])).toEqual(['CONFLICT'])
      expect(await app.sql("SELECT title FROM tickets WHERE id = 'a'")).toEqual([{ title: 'theirs' }])
    })

    it('sends 500 writes that create and edit in at most 5 requests', async () => {
      const client = open(options)
      await watch(client, api.ticket({ id: 'a' }), 'id')
      const requests = vi.spyOn(globalThis, 'fetch')
      const ids = Array.from({ length: 250 }, local.id)
      const writes = ids.flatMap((id) => [api.create({ id, title: 'new' }), api.rename({ id, title: 'edited' })])
      expect(new Set(await outcomes(client, writes))).toEqual(new Set(['ok']))
      expect(requests.mock.calls.length).toBeLessThanOrEqual(5)
      expect(await app.sql("SELECT id FROM tickets WHERE title = 'edited'")).toHaveLength(250)
    })

    it.each([0, 2])('keeps the outcomes of single requests (lost response: %i)', async (lost) => {
      const client = open(options)
      await watch(client, api.ticket({ id: 'a' }), 'id')
      let count = 0
      vi.spyOn(globalThis, 'fetch').mockImplementation(async (url, init) => {
        const response = await send(url, init)
        count++
        if (count === lost) throw new TypeError('the response was lost')
        return response
      })
      const results = await outcomes(client, [
        ...['1', '2', '3'].map((title) => api.rename({ id: 'a', title })),
        api.addNote({ ticket: 'a', body: 'once' }),
        api.create({ id: 'c', title: '' }),
        api.rename({ id: 'c', title: 'C' }),
        api.create({ id: 'd', title: 'D' }),
        api.drop({ id: 'd' }),
        api.rename({ id: 'a', title: '4' }),
      ])
      expect(results).toEqual(['ok', 'ok', 'ok', 'ok', 'CHECK', options ? 'CHECK' : 'RECORD_GONE', 'ok', 'ok', 'ok'])
      expect(await app.sql('SELECT title FROM tickets ORDER BY id')).toEqual([{ title: '4' }, { title: 'B' }])
      expect(await app.sql('SELECT id FROM notes')).toHaveLength(2)
    })
  })

  it('lets each write be cancelled until its turn by default', async () => {
    const client = app.as('plain')
    onTestFinished(() => client.close())
    await watch(client, api.ticket({ id: 'a' }), 'id')
    const writes = [...'123456'].map((title) => client.mutate(api.rename({ id: 'a', title })))
    let cancelled: Promise<boolean> | undefined
    vi.spyOn(globalThis, 'fetch').mockImplementation((url, init) => {
      if (String(init?.body).includes('"title":"2"')) cancelled ??= writes.at(-1)?.cancel()
      return send(url, init)
    })
    await Promise.allSettled(writes.map(({ accepted }) => accepted))
    expect(await cancelled).toBe(true)
    expect(await app.sql("SELECT title FROM tickets WHERE id = 'a'")).toEqual([{ title: '5' }])
  })

  describe.runIf(engine === 'SQLite').each([true, false])('a paginated list (instant: %s)', (instant) => {
    it.each([
      [4, 'before'],
      [4, 'after'],
      [3, 'before'],
      [3, 'after'],
      [2, 'before'],
    ])('stays live beside a limit of %i that is preloaded %s it grows', async (limit, when) => {
      await app.sql(`INSERT INTO notes (ticket, body) VALUES ${Array(9).fill("('a', 'hi')")}`)
      const client = open({ instant })
      const preload = () => local.preload(api.pages({ limit }), client)
      if (when === 'before') preload()
      const pages = paginate(client, api.pages())
      pages.subscribe(() => {})
      await until(() => pages.getSnapshot().status === 'live' || pages.getSnapshot().error)
      pages.loadMore()
      await until(() => !pages.getSnapshot().loadingMore)
      if (when === 'after') preload()
      const states = () => [pages.getSnapshot(), client.query(api.pages({ limit })).getSnapshot()]
      await app.sql("UPDATE notes SET body = 'edited'")
      await until(() =>
        states().every(({ rows, status, error }) => error || (status === 'live' && rows[0]?.body === 'edited')),
      )
      expect(states().map(({ error }) => error?.message)).toEqual([undefined, undefined])
      expect(pages.getSnapshot().rows).toHaveLength(4)
    })
  })

  it('keeps a created row in a list whose patch comes after that of its detail', async () => {
    const withheld: (() => void)[] = []
    let received = false
    class Lagging extends WebSocket {
      override emit(event: string, ...args: unknown[]): boolean {
        const text = event === 'message' ? String(args[0]) : ''
        received ||= text.includes('"patch"') && !text.includes('"notes"')
        if (!text.includes('"patch"') || !text.includes('"notes"')) return super.emit(event, ...args)
        withheld.push(() => super.emit(event, ...args))
        return true
      }
    }
    const client = open({}, Lagging)
    const ids = await watch(client, api.tickets(), 'id')
    await watch(client, api.ticket({ id: 'c' }), 'id')
    const { accepted, settled } = client.mutate(api.create({ id: 'c', title: 'C' }))
    await accepted
    await until(() => received && withheld.length)
    await watch(client, api.slots(), 'id')
    for (const deliver of withheld) deliver()
    await settled
    expect(ids).toEqual(['a,b', 'a,b,c'])
  })

  it('shows an increment through another entity at once, and only once', async () => {
    const client = open()
    const votes = await watch(client, api.tickets(), 'votes')
    const release = holdResponses()
    const { settled } = client.mutate(api.like({ id: 'a' }))
    expect(votes).toEqual(['0,0', '1,0'])
    await catchUp(client, 'SELECT * FROM likes')
    release()
    await settled
    expect(votes).toEqual(['0,0', '1,0'])
  })

  it('inserts and deletes in all entities of a table, and still detects conflicts', async () => {
    const client = open()
    const ids = await watch(client, api.tallies(), 'id')
    await watch(client, api.tickets(), 'id')
    const done = outcomes(client, [
      api.create({ id: 'c', title: 'C' }),
      api.drop({ id: 'b' }),
      api.rename({ id: 'a', title: 'x' }),
    ])
    expect(ids.at(-1)).toBe('a,c')
    expect(local.outbox(client).getSnapshot().pending[2]?.before).toEqual({ title: 'A' })
    await done
    expect(ids).toEqual(['a,b', 'a,b,c', 'a,c'])
  })

  it('deletes a row after a duplicate insert of it has failed', async () => {
    const writes = [api.like({ id: 'a' }), api.like({ id: 'a' }), api.unlike({ ticket: 'a', who: `user${users}` })]
    const client = open()
    await watch(client, api.tickets(), 'id')
    expect(await outcomes(client, writes)).toEqual(['ok', 'UNIQUE', 'ok'])
    expect(await app.sql('SELECT * FROM likes')).toEqual([])
  })

  it('redirects an edit to the row that an upsert has met', async () => {
    const starts = '2030-01-01T10:00:00Z'
    await app.sql(`INSERT INTO slots VALUES ('theirs', '${starts}', 'old')`)
    const id = local.id()
    const writes = [api.book({ id, starts, label: 'new' }), api.relabel({ id, label: 'edited' })]
    expect(await outcomes(open(), writes)).toEqual(['ok', 'ok'])
    expect(await app.sql('SELECT id, label FROM slots')).toEqual([{ id: 'theirs', label: 'edited' }])
  })

  it.runIf(engine === 'PostgreSQL')('finds the row of an upsert by a time in another spelling', async () => {
    await app.sql("INSERT INTO slots VALUES ('theirs', '2030-01-01T10:00:00Z', 'old')")
    const client = open()
    await client.read(api.slots())
    const labels = await watch(client, api.slots(), 'label')
    await outcomes(client, [api.book({ id: local.id(), starts: '2030-01-01T11:00:00.000+01:00', label: 'new' })])
    expect(labels).toEqual(['old', 'new'])
  })

  it('shows a new row once after a reload before its response, beside an equal older row', async () => {
    const storage = new Map<string, string>()
    const first = open({ storage })
    await watch(first, api.notes(), 'body')
    const release = holdResponses()
    void outcomes(first, [api.addNote({ ticket: 'a', body: 'hi' })])
    await catchUp(first, 'SELECT 1 FROM notes LIMIT 1 OFFSET 1')
    const reloaded = open({ storage: new Map(storage) })
    const pending = () => local.outbox(reloaded).getSnapshot().pending.length
    const bodies = await watch(reloaded, api.notes(), 'body')
    await until(pending)
    release()
    await until(() => !pending())
    expect(bodies).toEqual(['hi,hi'])
  })

  it.each(['waits for its response', 'has lost its response'])(
    'shows a new row once in a list that opens while its write %s, beside an equal row',
    async (state) => {
      const client = open()
      await watch(client, api.slots(), 'id')
      const release = holdResponses()
      if (state === 'has lost its response') {
        vi.mocked(fetch).mockImplementationOnce(async (url, init) => {
          await send(url, init)
          throw new TypeError('the response was lost')
        })
      }
      const done = outcomes(client, [api.addNote({ ticket: 'a', body: 'hi' })])
      await catchUp(client, 'SELECT 1 FROM notes LIMIT 1 OFFSET 1')
      const bodies = await watch(client, api.notes(), 'body')
      release()
      await done
      expect(bodies).toEqual(['hi,hi'])
    },
  )

  it('counts each write once with instant, where the page can evaluate the condition', async () => {
    const client = open({ instant: true })
    const counts = await watch(client, api.tickets(), 'notes')
    const undecidable = await watch(client, api.tickets(), 'urgent')
    const [id] = await watch(client, api.notes(), 'id')
    const release = holdResponses()
    const done = outcomes(client, [
      api.addNote({ ticket: 'a', body: 'second' }),
      api.addNote({ ticket: 'a', body: 'draft' }),
      api.editNote({ id: Number(id), ticket: 'b' }),
      api.create({ id: 'c', title: 'C' }),
      api.addNote({ ticket: 'c', body: 'first' }),
    ])
    const expected = ['1,0', '2,0', '1,1', '1,1,0', '1,1,1']
    expect(counts).toEqual(expected)
    await catchUp(client, "SELECT 1 FROM notes WHERE ticket = 'c'")
    release()
    await done
    expect([counts, undecidable]).toEqual([expected, ['0,0', '0,0,0']])
  })

  it('counts each write once in totals, and adds, moves and removes their groups', async () => {
    const client = open({ instant: true })
    const shown = {
      total: await watch(client, api.total({ ticket: 'a' }), 'n'),
      lanes: await watch(client, api.lanes(), 'ticket'),
      sizes: await watch(client, api.lanes(), 'n'),
    }
    const [id] = await watch(client, api.notes(), 'id')
    const release = holdResponses()
    const done = outcomes(client, [
      api.addNote({ ticket: 'b', body: 'first' }),
      api.addNote({ ticket: 'b', body: 'second' }),
      api.editNote({ id: Number(id), ticket: 'b' }),
      api.addNote({ ticket: 'a', body: 'draft' }),
    ])
    const expected = {
      total: ['1', '0'],
      lanes: ['a', 'a,b', 'b,a', 'b', 'b,a'],
      sizes: ['1', '1,1', '2,1', '3', '3,1'],
    }
    expect(shown).toEqual(expected)
    await catchUp(client, "SELECT 1 FROM notes WHERE body = 'draft'")
    release()
    await done
    expect(shown).toEqual(expected)
    await app.sql('DELETE FROM notes')
    await until(() => shown.lanes.at(-1) === '')
  })

  it('adds no group whose other values or earlier rows the page does not know', async () => {
    const client = open({ instant: true })
    const shown = [await watch(client, api.latest(), 'n'), await watch(client, api.longest(), 'n')]
    const done = outcomes(client, [api.addNote({ ticket: 'b', body: 'x' }), api.addNote({ ticket: 'a', body: 'x' })])
    expect(shown.map(String)).toEqual(['1,2', '1,2'])
    await done
    expect(shown.map((states) => states.at(-1))).toEqual(['2,1', '2'])
  })

  it('counts the group of null, and takes a rejected write out of a total', async () => {
    await app.sql("INSERT INTO slots VALUES ('x', '2030-01-01', NULL), ('y', '2030-01-02', 'set')")
    const client = open({ instant: true })
    await client.read(api.slots())
    const labels = await watch(client, api.labels(), 'n')
    const total = await watch(client, api.total({ ticket: 'a' }), 'n')
    await watch(client, api.slots(), 'id')
    const done = outcomes(client, [api.relabel({ id: 'y', label: null }), api.addNote({ ticket: 'a', body: '' })])
    expect(labels).toEqual(['1,1', '2'])
    await done
    expect({ labels, total }).toEqual({ labels: ['1,1', '2'], total: ['1', '2', '1'] })
  })

  it('takes a rejected write out of a count whose rows no query has', async () => {
    const client = open({ instant: true })
    const counts = await watch(client, api.tickets(), 'notes')
    await outcomes(client, [api.addNote({ ticket: 'a', body: '' }), api.addNote({ ticket: 'a', body: 'kept' })])
    expect(counts).toEqual(['1,0', '2,0', '3,0', '2,0'])
  })

  it('leaves counts to the server without instant', async () => {
    const client = open()
    const counts = await watch(client, api.tickets(), 'notes')
    const total = await watch(client, api.total({ ticket: 'a' }), 'n')
    const done = outcomes(client, [api.addNote({ ticket: 'a', body: 'second' })])
    expect([counts, total]).toEqual([['1,0'], ['1']])
    await done
    expect(counts).toEqual(['1,0', '2,0'])
  })
})
