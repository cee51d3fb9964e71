import { describe, expectTypeOf, it } from 'vitest'
import { ref } from 'vue'
import { type Channel, type Client, type ConnectionState, defineChannel, defineQuery, type ListedMessage, type Message, type ParamNames, type Presence, type Published, type QueryState, type RosterHandle } from '../../src/index.js'
import { board as written, openCards } from '../../../internal/cli/testdata/types.gen.js'
import { type PresenceHook, useEvents, useLiveQuery, useMessages, usePresence } from '../../src/bindings/react.js'
import * as vue from '../../src/bindings/vue.js'

interface Post {
  text: string
}
interface User {
  name: string
}
interface Cursor {
  x: number
}
interface Card {
  id: number
  title: string
}

const feed = defineChannel('org.{orgId}.feed.{kind}').types<{ message: Post; presence: User; state: Cursor }>()
const lobby = defineChannel('lobby')
const board = defineQuery<{ list: number }, Card>('board')
const all = defineQuery<object, Card>('all')
declare const client: Client

/** What is in check is for the compiler only. */
function neverCalled(_check: () => void): void {}

// Shows S08 and K04.
describe('types', () => {
  // Shows S08 and K04.
  it('the parameters come from the pattern', () => {
    expectTypeOf<ParamNames<'org.{orgId}.feed.{kind}'>>().toEqualTypeOf<'orgId' | 'kind'>()
    expectTypeOf<ParamNames<'lobby'>>().toEqualTypeOf<never>()
    neverCalled(() => {
      client.channel(feed({ orgId: 1, kind: 'news' }))
      client.channel(lobby())
      client.channel('any.name')
      // @ts-expect-error a parameter is missing
      feed({ orgId: 1 })
      // @ts-expect-error parameters are missing
      feed()
      // @ts-expect-error one too many
      feed({ orgId: 1, kind: 'news', other: 1 })
      // @ts-expect-error it has none
      lobby({ orgId: 1 })
      // @ts-expect-error a misspelt member of what channels carry
      defineChannel('all').types<{ message: Post; presense: User }>()
    })
  })

  // Shows S08 and K04.
  it('messages, presence and state have the types of the definition', () => {
    neverCalled(() => {
      const channel = client.channel(feed({ orgId: 1, kind: 'news' }))
      expectTypeOf(channel).toEqualTypeOf<Channel<{ message: Post; presence: User; state: Cursor }>>()
      channel.on('message', (message) => expectTypeOf(message).toEqualTypeOf<Message<Post>>())
      channel.on('skipped', ({ count }) => expectTypeOf(count).toEqualTypeOf<number>())
      channel.on('lost', ({ count }) => expectTypeOf(count).toEqualTypeOf<number | undefined>())
      channel.on('message', async ({ offset }) => expectTypeOf(offset).toEqualTypeOf<number | undefined>(), { last: 50, ack: true, since: { offset: 1, epoch: 'a' } })
      // @ts-expect-error only messages begin somewhere
      channel.on('lost', () => {}, { last: 50 })
      // @ts-expect-error no such event
      channel.on('other', () => {})
      expectTypeOf(channel.publish).parameter(0).toEqualTypeOf<Post>()
      expectTypeOf(channel.publish({ text: '' })).toEqualTypeOf<Promise<Published>>()
      expectTypeOf(channel.messages().getSnapshot().messages).items.toEqualTypeOf<ListedMessage<Post>>()
      // @ts-expect-error not a message of the definition
      channel.messages().send({ txt: '' })
      const presence = channel.presence({ name: '' })
      expectTypeOf(presence).toEqualTypeOf<Presence<User, Cursor> & Disposable>()
      // @ts-expect-error not the presence data of the definition
      channel.presence({ title: '' })
      expectTypeOf(presence.setState).parameter(0).toEqualTypeOf<Cursor | null>()
      expectTypeOf(presence.getSnapshot().members[0]).toEqualTypeOf<
        { readonly id: string; readonly data?: User; readonly sessions: readonly string[]; readonly sessionCount: number; readonly states: Readonly<Record<string, Cursor>> } | undefined
      >()
      const observed = channel.presence()
      expectTypeOf(observed).toEqualTypeOf<RosterHandle<User, Cursor> & Disposable>()
      // @ts-expect-error who only looks says nothing
      observed.update({ name: '' })
    })
  })

  // Shows K04.
  it('live queries have the types of their input and rows', () => {
    neverCalled(() => {
      expectTypeOf(client.query(board({ list: 7 })).getSnapshot()).toEqualTypeOf<QueryState<Card>>()
      expectTypeOf(client.read(all())).resolves.items.toEqualTypeOf<Card>()
      // @ts-expect-error an input that the query does not have
      board({ lst: 7 })
      // @ts-expect-error a wrong type
      board({ list: '7' })
      // @ts-expect-error it needs an input
      board()
      client.query('board').subscribe(({ rows }) => expectTypeOf(rows).items.toEqualTypeOf<Readonly<Record<string, unknown>>>())
    })
  })

  // Shows K03 and K04.
  it('hooks take what the client takes, or nothing, and give the same types', () => {
    neverCalled(() => {
      const id = 7 as number | undefined
      const room = feed({ orgId: 1, kind: 'news' })
      expectTypeOf(useMessages(id && room).messages).items.toEqualTypeOf<ListedMessage<Post>>()
      expectTypeOf(useLiveQuery(id && board({ list: id }), { keepPrevious: true }).rows).items.toEqualTypeOf<Card>()
      expectTypeOf(usePresence(room, { name: 'A' })).toEqualTypeOf<PresenceHook<User, Cursor>>()
      useEvents(room, { message: ({ data }) => expectTypeOf(data).toEqualTypeOf<Post>() })
      // @ts-expect-error a wrong message
      useMessages(room).send({ txt: '' })
      // @ts-expect-error wrong presence data
      usePresence(room, { title: '' })
      // @ts-expect-error no such column
      useLiveQuery(board({ list: 7 })).rows[0]?.nope
    })
  })

  it('what `tidewire types` writes are definitions', () => {
    neverCalled(() => {
      expectTypeOf(client.query(written({ list: 7 })).getSnapshot().rows[0]?.note).toEqualTypeOf<string | null | undefined>()
      client.query(openCards({ ids: [1, 2] }))
      // @ts-expect-error a column that the entity hides
      client.query(written({ list: 7 })).getSnapshot().rows[0]?.price
    })
  })

  // Shows K04.
  it('the hooks of Vue take refs and getters, and give refs', () => {
    neverCalled(() => {
      const room = feed({ orgId: 1, kind: 'news' })
      const { messages, send } = vue.useMessages(() => room, { last: 50 })
      expectTypeOf(messages.value).items.toEqualTypeOf<ListedMessage<Post>>()
      expectTypeOf(send).parameter(0).toEqualTypeOf<Post>()
      expectTypeOf(vue.usePresence(room, ref({ name: 'A' })).members.value[0]?.data).toEqualTypeOf<User | undefined>()
      expectTypeOf(vue.useLiveQuery(() => board({ list: 7 })).rows.value).items.toEqualTypeOf<Card>()
      // @ts-expect-error wrong presence data
      vue.usePresence(() => room, ref({ title: '' }))
    })
  })

  it('what is left out is unknown', () => {
    neverCalled(() => {
      client.channel('any').on('message', ({ data }) => expectTypeOf(data).toEqualTypeOf<unknown>())
      const typed = client.channel<{ message: Post }>('any')
      typed.on('message', ({ data }) => expectTypeOf(data).toEqualTypeOf<Post>())
      expectTypeOf(typed.roster.getSnapshot().members).items.toHaveProperty('states').toEqualTypeOf<Readonly<Record<string, unknown>>>()
    })
  })

  it('the status is one of a few words', () => {
    expectTypeOf<ConnectionState['status']>().toEqualTypeOf<'idle' | 'connecting' | 'connected' | 'waiting' | 'signed-out' | 'stopped'>()
    expectTypeOf<QueryState<Card>['status']>().toEqualTypeOf<'idle' | 'loading' | 'live' | 'stale' | 'refused'>()
  })
})
