import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { ChatOptions, PagedChatHook } from '../../../src/integrations/ai/chat-types.js'
import type { ClientOption, EventListeners, EventOptions, LiveQueryOptions, MessagesHook, MessagesHookOptions, MutationHook, Off, PresenceHook } from '../../../src/bindings/hooks.js'
import { type ChannelRef, type ConnectionState, defineChannel, defineMutation, defineQuery, type InitialRows, type QueryRef, type QueryState, type Standing } from '../../../src/index.js'
import { local } from '../../../src/local/index.js'
import type { OutboxView, RecordState } from '../../../src/local/types.js'
import type { StreamHook, StreamHookOptions } from '../../../src/bindings/stream-hook.js'
import { createTestClient } from '../../../src/testing/index.js'
import type { RecordRef } from '../../../src/definitions/tx.js'
import type { DocumentState } from '../../../src/integrations/yjs/index.js'
import { type FakeSocket, settle, snapshot, World } from '../../support/fake.js'
import { type Card, Table } from '../../support/table.js'

type Get<T> = () => T

/**
 * The hooks of a binding. Arguments are given as functions, and results are read where they are.
 */
export interface Hooks {
  useConnection(options?: ClientOption): ConnectionState
  useMessages(channel: Get<ChannelRef | Off>, options?: MessagesHookOptions): MessagesHook<unknown>
  useLiveQuery(query: Get<QueryRef<Card> | Off>, options?: LiveQueryOptions): QueryState<Card>
  usePresence(channel: Get<ChannelRef | Off>, data?: Get<unknown>): PresenceHook<unknown, unknown>
  useEvents(channel: Get<ChannelRef | Off>, listeners: EventListeners<unknown>, options?: EventOptions): Standing
  useMutation(mutation: typeof rename): MutationHook<{ id: number; n: string }>
  useRecord(record: Get<RecordRef<Card> | Off>): RecordState<Card>
  useOutbox(): OutboxView
  useStream(name: Get<string | Off>, options?: StreamHookOptions): StreamHook
  /** Absent where there are no hooks. */
  useDocument?(name: Get<string | Off>): DocumentState
  useLiveChat?(options: Get<ChatOptions>): PagedChatHook
  /** Calls run when the component is in the page. */
  mounted(run: () => void): void
}

/** A component: it calls hooks, and returns what gives its text. */
export type Component = (hooks: Hooks, id: Get<string>) => Get<string>

/** What the cases need of a framework. */
export interface Driver {
  /** Shows a component; the one that is shown already gets another id. */
  mount(component: Component, id?: string): Promise<void>
  text(): string
  /** Does something, and lets the page follow. */
  act(run: () => Promise<void>): Promise<void>
  unmount(): Promise<void>
  /** Renders as a server does. */
  render?(component: Component): Promise<string>
  /** Takes over what a server has rendered. Absent: there are no hooks. */
  hydrate?(component: Component, html: string): Promise<void>
}

const room = defineChannel('room.{n}')
const log = defineChannel('log.{n}')
const board = defineQuery<{ list: string }, Card>('board')
const rename = defineMutation<{ id: number; n: string }>('rename', { local: (tx, { id, n }) => tx.update('card', id, { n }) })

/** Registers what holds for hooks in every framework. */
export function cases({ mount, text, unmount, render, hydrate, ...driver }: Driver): void {
  let complaints: ReturnType<typeof vi.spyOn>[]
  beforeEach(() => {
    vi.useFakeTimers()
    complaints = [vi.spyOn(console, 'error'), vi.spyOn(console, 'warn')]
  })
  afterEach(async () => {
    await unmount()
    for (const complaint of complaints) {
      expect(complaint.mock.calls).toEqual([])
      complaint.mockRestore()
    }
    vi.useRealTimers()
  })
  const act = (run: () => unknown) =>
    driver.act(async () => {
      await run()
      await settle()
    })
  const pass = (ms: number) => act(() => vi.advanceTimersByTimeAsync(ms))

  /** Lets the client connect, which a component has asked for. */
  async function connected(world: World, welcome = {}): Promise<FakeSocket> {
    await pass(0)
    let socket!: FakeSocket
    await act(async () => (socket = await world.accept(welcome)))
    return socket
  }

  it.runIf(hydrate)('open a document on one socket, say why it is offline, and drop it at sign-out', async () => {
    const world = new World()
    await mount(({ useDocument }) => {
      const page = useDocument?.(() => 'page.7')
      return () => `${page?.status} ${!!page?.doc} ${page?.reason}`
    })
    expect(text()).toBe('connecting false undefined')
    await connected(world, { actor: 'ann' })
    expect(text()).toBe('connecting true undefined')
    expect(world.sockets.slice(1).map(({ url }) => url)).toEqual(['ws://server.test/v1/hocuspocus?notices&lineage'])
    await act(() => world.socket.end(1006))
    expect(text()).toBe('offline true the server cannot be reached')
    await act(() => world.client.signOut())
    expect(text()).toBe('denied false nobody is signed in')
  })

  it.runIf(hydrate)('show a chat with its reply, follow another one, and act with the latest options', async () => {
    const client = createTestClient({ user: 'ann' })
    const turns = defineQuery<{ chat: string }>('turns')
    const fetch = vi.fn(async (_: unknown, _request?: RequestInit) => new Response('{"version":1}'))
    const reply = { id: 'q.reply', position: 1, message: { role: 'assistant', parts: [] }, status: 'streaming', stream: 'reply.a.1', version: 1 }
    let chat: PagedChatHook | undefined
    const component: Component = ({ useLiveChat }, id) => {
      chat = useLiveChat?.(() => ({ id: id().charAt(0), query: turns({ chat: id().charAt(0) }), body: { model: id() }, fetch }))
      const shown = chat
      return () => `${shown?.status} ${shown?.hasOlder} ${shown?.messages.flatMap(({ parts }) => parts.map((part) => 'text' in part && part.text))}`
    }
    await mount(component, 'a1')
    expect(text()).toBe('loading false ')
    await act(() => client.setRows(turns({ chat: 'a' }), [reply]))
    await act(() => client.setStream('reply.a.1', [{ type: 'text-start', id: '0' }, { type: 'text-delta', id: '0', delta: 'Hi' }]))
    expect(text()).toBe('streaming false Hi')
    await mount(component, 'a2')
    expect(text()).toBe('streaming false Hi')
    await act(() => chat?.stop())
    expect(JSON.parse(fetch.mock.calls[0]?.[1]?.body as string)).toEqual({ chat: 'a', action: { type: 'stop', id: 'q' }, body: { model: 'a2' } })
    await mount(component, 'b1')
    await act(() => client.setRows(turns({ chat: 'b' }), []))
    expect(text()).toBe('ready false ')
    await unmount()
    client.close()
  })

  // Shows K02.
  it('use the newest client without a provider, and another one when it is given', async () => {
    const first = new World()
    const second = new World()
    await mount(({ useConnection }) => {
      const one = useConnection()
      const other = useConnection({ client: first.client })
      return () => `${one.status} ${one.user} ${other.status}`
    })
    expect(text()).toBe('idle undefined idle')
    await act(() => second.connect({ actor: 'ann' }))
    expect(text()).toBe('connected ann idle')
  })

  it("the connection has its transport and the backend's data", async () => {
    const world = new World()
    await mount(({ useConnection }) => {
      const connection = useConnection()
      return () => `${connection.transport} ${connection.data}`
    })
    await act(() => world.connect({ data: 'hello' }))
    expect(text()).toBe('websocket hello')
  })

  it('a stream continues behind its initial values, resumes, and says how it ended', async () => {
    const world = new World()
    const initial = { name: 'reply.1', values: ['Hel'], offset: '0000000000000001_e' }
    const Page: Component = ({ useStream }, id) => {
      const reply = useStream(() => id() && `reply.${id()}`, { initial })
      return () => `${reply.status} ${reply.text} ${reply.closedBy}`
    }
    const channel = 'stream/reply.1'
    const receive = (socket: FakeSocket, after: number, message: object) =>
      act(() => {
        const [{ sid, since } = {} as never] = socket.of('subscribe')
        expect(since).toEqual({ offset: after, epoch: 'e' })
        socket.reply({ type: 'subscribed', sid, channel, offset: after, epoch: 'e' })
        socket.reply({ type: 'message', channel, after, offset: after + 64, ...message })
      })
    await mount(Page, '1')
    await pass(0)
    expect(text()).toBe('loading Hel undefined')
    await act(() => world.connect({ streams: true }))
    await receive(world.socket, 64, { data: ['lo'] })
    expect(text()).toBe('live Hello undefined')
    await act(() => world.socket.end(1006))
    expect(text()).toBe('stale Hello undefined')
    await act(() => world.reconnect({ streams: true }))
    await receive(world.socket, 128, { data: ['!'], closedBy: 'client' })
    expect(text()).toBe('closed Hello! client')
    await mount(Page, '')
    expect(text()).toBe('idle  undefined')
  })

  // Shows K03.
  it('a falsy reference subscribes nothing, and equal ones share a subscription', async () => {
    const world = new World()
    const Page: Component = ({ useEvents, useLiveQuery, useMessages, usePresence }, id) => {
      const channel = () => !!id() && room({ n: id() })
      const query = () => !!id() && board({ list: id() })
      const all = [useMessages(channel), useMessages(channel, { last: 0 }), useLiveQuery(query), useLiveQuery(query), usePresence(channel), useEvents(channel, {})]
      return () => all.map(({ status }) => status).join()
    }
    await mount(Page, '')
    let socket!: FakeSocket
    await act(async () => (socket = await world.connect()))
    expect(text()).toBe('idle,idle,idle,idle,idle,idle')
    await pass(1000)
    expect(socket.of('subscribe')).toEqual([])
    await mount(Page, '1')
    expect(text()).toBe('loading,loading,loading,loading,loading,loading')
    await mount(Page, '1')
    await pass(1000)
    expect(socket.of('subscribe').map(({ channel, query }) => channel ?? query).sort()).toEqual(['board', 'room.1'])
    await mount(Page, '')
    await pass(1000)
    expect(text()).toBe('idle,idle,idle,idle,idle,idle')
    expect(socket.of('unsubscribe')).toHaveLength(2)
  })

  // Shows K06.
  it('no data and no answer of the server takes the page away', async () => {
    const world = new World()
    const cycle: { self?: unknown } = {}
    cycle.self = cycle
    const said: Record<string, unknown> = { big: 'x'.repeat(2000), cycle, good: 'x' }
    const Page: Component = ({ useLiveQuery, useMessages, usePresence }, id) => {
      const all = [
        usePresence(() => room({ n: 1 }), () => said[id()]),
        useMessages(() => room({ n: '' })),
        useLiveQuery(() => ({ query: 'q', input: { cycle } })),
      ]
      return () => all.map(({ error }) => error?.code).join()
    }
    await mount(Page, 'big')
    expect(text()).toBe('PRESENCE_TOO_BIG,CHANNEL_INVALID,DATA_INVALID')
    const socket = await connected(world)
    await mount(Page, 'cycle')
    expect(text()).toBe('DATA_INVALID,CHANNEL_INVALID,DATA_INVALID')
    await mount(Page, 'good')
    expect(text()).toBe(',CHANNEL_INVALID,DATA_INVALID')
    for (const frame of [{ type: 'presence', channel: 'room.1' }, { type: 'message' }, { type: 'subscribed' }, { type: 'refused', code: 'NEW' }, {}]) await act(() => socket.reply(frame as never))
    expect(text()).toBe(',CHANNEL_INVALID,DATA_INVALID')
  })

  // Shows K07 and K08.
  it('all see one list, as long as the one that asks for the most wants it, and a message as soon as it is sent', async () => {
    const world = new World()
    let { send, retry }: Partial<MessagesHook<unknown>> = {}
    await mount(({ useMessages }) => {
      const all = [useMessages(() => log({ n: 1 })), useMessages(() => log({ n: 1 }), { last: 2 })]
      ;({ send, retry } = all[0] as MessagesHook<unknown>)
      return () => all.map(({ status, messages }) => [status, ...messages.map(({ data, state }) => `${data} ${state}`)].join()).join(' | ')
    })
    expect(text()).toBe('loading | loading')
    const socket = await connected(world)
    await act(() => {
      for (const { sid, since } of socket.of('subscribe')) socket.reply({ type: 'subscribed', sid, channel: 'log.1', offset: since ? 7 : 9, epoch: 'a' })
      for (const offset of [8, 9]) socket.reply({ type: 'message', channel: 'log.1', id: `m${offset}`, data: offset, offset })
    })
    const both = (list: string) => expect(text()).toBe(`${list} | ${list}`)
    both('live,8 sent,9 sent')
    let id: string | undefined
    await act(() => (id = send?.(10)))
    both('live,8 sent,9 sent,10 sending')
    await act(() => socket.reply({ type: 'refused', re: 'publish', id, code: 'FORBIDDEN' }))
    both('live,8 sent,9 sent,10 failed')
    await act(() => retry?.(id as string))
    both('live,8 sent,9 sent,10 sending')
    await act(() => socket.reply({ type: 'message', channel: 'log.1', id, data: 10, offset: 10, from: { session: 's-me' } }))
    both('live,8 sent,9 sent,10 sent')
  })

  it('presence with null takes back what it had said', async () => {
    const world = new World()
    const Page: Component = ({ usePresence }, name) => {
      const presence = usePresence(() => room({ n: 1 }), () => (name() ? { name: name() } : null))
      return () => presence.status
    }
    await mount(Page, 'A')
    const socket = await connected(world)
    await act(() => socket.answerSubscribes())
    for (const name of ['', 'B', '']) {
      await mount(Page, name)
      await pass(1000)
    }
    expect(socket.of('presence').map(({ data }) => data)).toEqual([null, { name: 'B' }, null])
    expect(socket.of('unsubscribe')).toEqual([])
  })

  // Shows S11 and P34.
  it('presence joins with its data, says what is new in it, and leaves with the component', async () => {
    const world = new World()
    let setState: (state: unknown) => void = () => {}
    const Page: Component = ({ usePresence }, name) => {
      const presence = usePresence(() => room({ n: 1 }), () => ({ name: name() }))
      setState = presence.setState
      return () => presence.members.map(({ id }) => id).join()
    }
    await mount(Page, 'A')
    const socket = await connected(world)
    await act(() => {
      socket.answerSubscribes()
      socket.reply(snapshot('room.1', 1, ['a', 'b']))
    })
    expect(text()).toBe('a,b')
    expect(socket.of('subscribe').map(({ presence }) => presence)).toEqual([{ data: { name: 'A' } }])
    await mount(Page, 'A')
    expect(socket.of('presence')).toEqual([])
    await mount(Page, 'B')
    expect(socket.of('presence').map(({ data }) => data)).toEqual([{ name: 'B' }])
    await act(() => setState(5))
    expect(socket.of('state').map(({ data }) => data)).toEqual([5])
    await unmount()
    setState(6)
    await pass(1000)
    expect(socket.of('unsubscribe')).toHaveLength(1)
    expect(socket.of('state')).toHaveLength(1)
  })

  // Shows P34.
  it('events are told while the component is there, of the channel that it follows', async () => {
    const world = new World()
    const told: unknown[] = []
    const Page: Component = ({ useEvents }, n) => {
      const state = useEvents(() => room({ n: n() }), { message: ({ channel, data }) => told.push(channel, data) })
      return () => state.status
    }
    await mount(Page, '1')
    const socket = await connected(world)
    expect(text()).toBe('loading')
    await act(() => socket.answerSubscribes())
    expect(text()).toBe('live')
    await act(() => socket.reply({ type: 'message', channel: 'room.1', id: 'm', data: 5 }))
    await mount(Page, '2')
    await act(() => socket.answerSubscribes())
    for (const n of [1, 2]) await act(() => socket.reply({ type: 'message', channel: `room.${n}`, id: 'n', data: 6 }))
    expect(told).toEqual(['room.1', 5, 'room.2', 6])
    await pass(1000)
    expect(socket.sent.slice(1).map(({ type, channel, sid }) => [type, channel ?? sid])).toEqual([['subscribe', 'room.1'], ['subscribe', 'room.2'], ['unsubscribe', '1']])
    await unmount()
    await pass(1000)
    expect(socket.of('unsubscribe')).toHaveLength(2)
  })

  // A page without a framework does that by itself.
  describe.runIf(hydrate)('what hooks add', () => {
    it('a new object with an equal filter keeps its subscription', async () => {
      const world = new World()
      const cards = defineQuery<{ filter: object; sort?: string[] }, Card>('board', { reserved: ['filter', 'sort'] })
      const inputs = {
        a: () => ({ filter: { n: { in: ['x', 'y'], not: 'z' }, or: [{ id: 1, pos: 0 }] } }),
        b: () => ({ sort: [], filter: { or: [{ pos: 0, id: 1 }], id: { lt: undefined }, pos: undefined, n: { not: 'z', in: ['y', 'x'] } } }),
      }
      const Page: Component = ({ useLiveQuery }, spelling) => {
        const query = useLiveQuery(() => cards(inputs[spelling() as 'a' | 'b']()))
        return () => `${spelling()} ${query.status} ${query.rows.map(({ n }) => n)}`
      }
      const table = new Table()
      table.put(1, 'x', 0)
      await mount(Page, 'a')
      const socket = await connected(world)
      await act(() => table.answer(socket))
      await mount(Page, 'b')
      await pass(0)
      expect(text()).toBe('b live x')
      expect(socket.sent.filter(({ type }) => String(type).endsWith('subscribe'))).toMatchObject([{ type: 'subscribe', input: inputs.a() }])
    })

    // Shows K11.
    it('keepPrevious shows the rows of the last input until the new ones come, and never those of another user', async () => {
      const world = new World({ token: async () => 't' })
      const Page: Component = ({ useLiveQuery }, list) => {
        const query = useLiveQuery(() => board({ list: list() }), { keepPrevious: true })
        return () => `${query.status} ${query.rows.map(({ n }) => n)}`
      }
      const table = new Table()
      table.put(1, 'hers', 0)
      await mount(Page, 'a')
      let socket = await connected(world, { actor: 'ann' })
      await act(() => table.answer(socket))
      expect(text()).toBe('live hers')
      await mount(Page, 'b')
      expect(text()).toBe('loading hers')
      await act(() => world.client.signOut())
      expect(text()).toBe('idle ')
      await act(() => world.client.signIn())
      await pass(0)
      expect(text()).toBe('loading ')
      socket = await connected(world, { actor: 'bob' })
      expect(text()).toBe('loading ')
      table.put(1, 'his', 0)
      await act(() => table.answer(socket))
      expect(text()).toBe('live his')
    })

    it('with instant, a held row shows at once, and provisional and previous rows are marked', async () => {
      const world = new World({ local: local({ instant: true, storage: new Map<string, string>() }) })
      const shape = { of: 'card', key: ['id'], columns: ['id', 'n'], params: {} }
      const where = { engine: 'postgresql', columns: { id: { type: 'int' } }, where: { op: '=', column: 'id', param: 'id' } }
      const card = defineQuery<{ id: string }, Card>('card', { shape: { ...shape, where, include: { votes: { kind: 'count' } } } })
      const Page: Component = ({ useLiveQuery }, id) => {
        const query = useLiveQuery(() => card({ id: id() }), { keepPrevious: true })
        const once = useLiveQuery(() => card({ id: id() }), { live: false })
        return () => `${[query.status, query.rows[0]?.n, query.provisional, query.unknown, query.previous, once.status]}`
      }
      const table = new Table()
      table.put(1, 'held', 0)
      local.preload(board({ list: 'a' }))
      const socket = await connected(world)
      socket.reply({ type: 'subscribed', sid: socket.of('subscribe')[0]?.sid, qid: table.qid, shape })
      socket.reply(table.snapshot)
      await mount(Page, '1')
      expect(text()).toBe('stale,held,true,votes,,loading')
      await mount(Page, '2')
      expect(text()).toBe('loading,held,,,true,loading')
      await act(() => socket.end(1006))
      expect(text()).toBe('loading,,true,,,loading')
    })

    it('live: false reads the rows of now when a component comes back to them', async () => {
      const world = new World()
      const table = new Table()
      const Page: Component = ({ useLiveQuery }, list) => {
        const query = useLiveQuery(() => !!list() && board({ list: list() }), { live: false })
        return () => `${query.status} ${query.rows.map(({ n }) => n)}`
      }
      await mount(Page, '1')
      const socket = await connected(world)
      await act(() => table.answer(socket))
      await pass(200)
      await mount(Page, '')
      await pass(200)
      await act(() => socket.reply({ type: 'unsubscribed', sid: socket.of('unsubscribe')[0]?.sid }))
      table.commit(table.put(1, 'new', 0))
      await mount(Page, '1')
      await act(() => table.answer(socket))
      expect(text()).toBe('live new')
      // Changes would come after the answer, when nobody listens any more.
      expect(table.asked.at(-1)).toEqual({ offset: 0, epoch: '' })
    })

    // Shows K11.
    it('live: false reads the rows once for each user', async () => {
      const world = new World({ token: async () => 't' })
      const Page: Component = ({ useLiveQuery }, other) => {
        const query = useLiveQuery(() => board({ list: '1' }), { live: false })
        return () => `${other()} ${query.status} ${query.rows.map(({ n }) => n)}`
      }
      await mount(Page, '1')
      const table = new Table()
      let socket = await connected(world, { actor: 'ann' })
      for (const rows of ['hers', '']) {
        if (rows) table.put(1, rows, 0)
        else table.del(1)
        await act(() => table.answer(socket))
        expect(text()).toBe(`1 live ${rows}`)
        await pass(200)
        expect(socket.of('unsubscribe')).toHaveLength(1)
        await mount(Page, '2')
        expect(text()).toBe(`2 live ${rows}`)
        await mount(Page, '1')

        // No rows are somebody's answer too.
        await act(() => world.client.signOut())
        expect(text()).toBe('1 idle ')
        await act(() => world.client.signIn())
        await pass(0)
        expect(text()).toBe('1 loading ')
        socket = await connected(world, { actor: rows ? 'bob' : 'eve' })
      }
      table.put(1, 'theirs', 0)
      await act(() => table.answer(socket))
      expect(text()).toBe('1 live theirs')

      // The same user keeps them.
      await pass(200)
      await act(() => world.client.signIn())
      expect(text()).toBe('1 stale theirs')
      socket = await connected(world, { actor: 'eve' })
      await act(() => table.answer(socket))
      expect(text()).toBe('1 live theirs')
    })

    // Shows S11.
    it('presence says for another user what the component says then, and nothing of before', async () => {
      const world = new World({ token: async () => 't' })
      await mount(({ useConnection, usePresence }) => {
        const connection = useConnection()
        const mine = usePresence(() => room({ n: 1 }), () => ({ name: connection.user }))
        const same = usePresence(() => room({ n: 2 }), () => 'a guest')
        return () => `${mine.status} ${same.status}`
      })
      const said: unknown[] = []
      for (const actor of ['ann', 'bob']) {
        const socket = await connected(world, { actor })
        await act(() => {
          socket.answerSubscribes()
          for (const n of [1, 2]) socket.reply(snapshot(`room.${n}`, 1, [actor]))
        })
        expect(text()).toBe('live live')
        said.push(socket.of('subscribe').map(({ presence }) => presence), socket.of('presence').map(({ data }) => data))
        if (actor === 'ann') await act(() => world.client.signIn())
      }
      expect(said).toEqual([[{ data: {} }, { data: 'a guest' }], [{ name: 'ann' }], [{}, {}], [{ name: 'bob' }, 'a guest']])
    })

    // Shows S11.
    it('presence joins a channel that the component comes back to with what it says now', async () => {
      const world = new World()
      let name = 'Ann'
      const Page: Component = ({ usePresence }, id) => {
        const presence = usePresence(() => room({ n: id()[0] as string }), () => ({ name: id().slice(1) }))
        return () => presence.status
      }
      await mount(Page, `1${name}`)
      const socket = await connected(world)
      await mount(Page, `2${name}`)
      name = 'Ann B.'
      await mount(Page, `2${name}`)
      await pass(1000)
      await mount(Page, `1${name}`)
      await pass(0)
      expect(socket.of('subscribe').map(({ channel, presence }) => [channel, presence])).toEqual([
        ['room.1', { data: { name: 'Ann' } }],
        ['room.2', { data: { name: 'Ann' } }],
        ['room.1', { data: { name: 'Ann B.' } }],
      ])
    })

    it('a state that a child sets when it mounts, before the page is in the roster, is sent', async () => {
      const world = new World()
      let setState: (state: unknown) => void = () => {}
      await mount(({ mounted, usePresence }) => {
        // Before the effects of the hooks behind it, as those of children are.
        mounted(() => setState('here'))
        const presence = usePresence(() => room({ n: 1 }), () => 'A')
        setState = presence.setState
        return () => presence.status
      })
      const socket = await connected(world)
      await act(() => socket.answerSubscribes())
      expect(socket.of('state').map(({ data }) => data)).toEqual(['here'])
    })

    // Shows L34.
    it('a write shows in the list, as a record, and in the outbox, and its function tells how it stands', async () => {
      const answers: ((answer: Response) => void)[] = []
      vi.stubGlobal('fetch', () => new Promise((resolve) => answers.push(resolve)))
      const world = new World({ local: local() })
      const table = new Table()
      table.put(1, 'a', 0)
      let write!: MutationHook<{ id: number; n: string }>
      await mount(({ useLiveQuery, useMutation, useOutbox, useRecord }) => {
        const list = useLiveQuery(() => board({ list: '7' }))
        const record = useRecord(() => ({ of: 'card', id: 1 }))
        const outbox = useOutbox()
        write = useMutation(rename)
        return () => [list.rows.map(({ n }) => n), record.row?.n, record.pending, outbox.pending.length, outbox.failed.length, write.pending, write.error?.reason].join(' ')
      })
      const first = write
      const socket = await connected(world)
      await act(() => table.answer(socket, { of: 'card', key: ['id'], columns: ['id', 'n'], params: {} }))
      expect(text()).toBe('a a false 0 0 false ')
      await act(() => void write({ id: 1, n: 'b' }))
      expect(text()).toBe('b b true 1 0 true ')
      await act(() => answers.shift()?.(Response.json({ results: [{ error: { status: 403, code: 'MUTATION_REFUSED', reason: 'TITLE_TAKEN' } }] })))
      expect(text()).toBe('a a false 0 1 false TITLE_TAKEN')
      await act(() => void write({ id: 1, n: 'c' }))
      expect(text()).toBe('c c true 1 1 true ')
      // An effect that names it is not run again.
      expect(write).toBe(first)
      vi.unstubAllGlobals()
    })

    it('a write with once shows in the list, and its function has the very error of send', async () => {
      const world = new World({ local: local() })
      const table = new Table()
      table.put(1, 'a', 0)
      const rejection = new RangeError('too long')
      let reject = (_: Error) => {}
      const send = vi.fn(() => new Promise((_, fail) => (reject = fail)))
      const own = rename.with({ send })
      let write!: MutationHook<{ id: number; n: string }>
      await mount(({ useLiveQuery, useMutation }) => {
        const list = useLiveQuery(() => board({ list: '7' }))
        write = useMutation(own)
        return () => [list.rows.map(({ n }) => n), write.pending, write.error?.message].join(' ')
      })
      const socket = await connected(world)
      await act(() => table.answer(socket, { of: 'card', key: ['id'], columns: ['id', 'n'], params: {} }))
      const input = { id: 1, n: 'b' }
      await act(() => void write(input))
      expect(text()).toBe('b true ')
      await act(() => reject(rejection))
      expect(text()).toBe('a false too long')
      expect(write.error).toBe(rejection)
      expect(send.mock.calls).toEqual([[input, expect.anything()]])
    })

    it('an awaited write throws its rejection, and another leaves none unhandled', async () => {
      new World({ local: local() })
      const rejection = new RangeError('too long')
      const own = rename.with({ send: () => Promise.reject(rejection) })
      let write!: MutationHook<{ id: number; n: string }>
      await mount(({ useMutation }) => {
        write = useMutation(own)
        return () => `${write.error?.message}`
      })
      let thrown: unknown
      await act(async () => {
        try {
          await write({ id: 1, n: 'b' })
        } catch (error) {
          thrown = error
        }
      })
      expect(thrown).toBe(rejection)
      // Vue rethrows the rejection of whatever an event handler returns that has `catch`.
      await act(() => expect(write({ id: 1, n: 'c' })).not.toHaveProperty('catch'))
      expect(text()).toBe('too long')
    })

    it('a row is drawn again when its write stops being pending', async () => {
      const answers: ((answer: Response) => void)[] = []
      vi.stubGlobal('fetch', () => new Promise((resolve) => answers.push(resolve)))
      const world = new World({ local: local({ markPending: true }) })
      const table = new Table()
      table.put(1, 'a', 0)
      await mount(({ useLiveQuery }) => {
        const list = useLiveQuery(() => board({ list: '7' }))
        return () => list.rows.map((row) => `${row.n} ${local.isPending(row)}`).join()
      })
      const socket = await connected(world)
      await act(() => table.answer(socket, { of: 'card', key: ['id'], columns: ['id', 'n'], params: {} }))
      await act(() => void world.client.mutate(rename({ id: 1, n: 'b' })))
      expect(text()).toBe('b true')
      await act(() => answers.shift()?.(Response.json({ results: [{}] })))
      expect(text()).toBe('b false')
      vi.unstubAllGlobals()
    })

    /** What a server has read; it reaches the browser as JSON. */
    const Page = (): Component => {
      const rows: InitialRows = { version: 3, epoch: 'e.1', key: ['id'], rows: [{ id: 1, n: 'a' }], sum: '' }
      const messages = { offset: 4, epoch: 'x', messages: [{ id: 'm', data: 5, offset: 4 }] }
      return ({ useConnection, useLiveQuery, useMessages, usePresence }) => {
        const connection = useConnection()
        const query = useLiveQuery(() => board({ list: '7' }), { initial: rows })
        const chat = useMessages(() => log({ n: 1 }), { last: 2, initial: messages })
        const { members } = usePresence(() => room({ n: 1 }), () => 'A')
        return () => [query.status, query.rows.map(({ n }) => n), chat.messages.map(({ data }) => data), members.length, connection.status].join(' ')
      }
    }

    // Shows S46.
    it.runIf(render)('a component that writes while a server renders it is told so, and nothing is sent', async () => {
      new World()
      const sent = vi.fn()
      vi.stubGlobal('fetch', sent)
      const { document } = globalThis
      let accepted: Promise<unknown> | undefined
      try {
        await (render as NonNullable<typeof render>)(({ useMutation }) => {
          // Only here: what renders may need one.
          vi.stubGlobal('document', undefined)
          const write = useMutation(rename)
          accepted = write({ id: 1, n: 'b' }).accepted
          accepted.catch(() => {})
          vi.stubGlobal('document', document)
          return () => String(write.pending)
        })
      } finally {
        vi.unstubAllGlobals()
      }
      await expect(accepted).rejects.toMatchObject({ code: 'LIVE_SERVER_RENDER' })
      expect(sent).not.toHaveBeenCalled()
    })

    // Shows K26 and S46.
    it.runIf(render)('they open nothing, keep nothing, and show what the first render in the browser shows', async () => {
      const server = new World()
      const html = await (render as NonNullable<typeof render>)(Page())
      expect(html.replace(/<[^>]*>/g, '')).toBe('loading a 5 0 idle')
      await vi.advanceTimersByTimeAsync(1000)
      expect(server.sockets).toEqual([])
      expect(server.client.query(board({ list: '7' })).getSnapshot().rows).toEqual([])
      expect(server.client.channel(log({ n: 1 })).messages().getSnapshot().messages).toEqual([])

      // In the browser the client is connected before the component is there.
      const browser = new World()
      const socket = await browser.connect()
      await unmount()
      await hydrate?.(Page(), html)
      await pass(0)
      expect(text()).toBe('loading a 5 0 connected')
      expect(socket.of('subscribe').find(({ query }) => query)).toMatchObject({ since: { offset: 3, epoch: 'e.1' } })
      expect(socket.of('subscribe').find(({ channel }) => channel === 'log.1')).toMatchObject({ since: { offset: 4, epoch: 'x' } })
    })
  })
}
