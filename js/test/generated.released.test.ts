// Files that earlier releases generated, and code that was written for them.
import { expect, expectTypeOf, it } from 'vitest'
import { type Client, defineMutation, type InitialRows, type MutationDefinition, type QueryRef } from '../src/index.js'
import type { Tx } from '../src/local/index.js'
import { useLiveQuery, useStream } from '../src/react.js'
import type { Backend, HandlerOptions, MutationCall } from '../src/server.js'
import * as r084b307f from '../testdata/084b307f/generated/types.gen.js'
import * as channels from '../testdata/084b307f/generated/types-channels.gen.js'
import * as local from '../testdata/084b307f/generated/types-local.gen.js'
import * as bb17bb23 from '../testdata/bb17bb23/generated/types.gen.js'
import * as laterChannels from '../testdata/bb17bb23/generated/types-channels.gen.js'
import * as laterLocal from '../testdata/bb17bb23/generated/types-local.gen.js'
import * as dc46299f from '../testdata/dc46299f/generated/types.gen.js'
import * as dc46299fChannels from '../testdata/dc46299f/generated/types-channels.gen.js'
import * as dc46299fLocal from '../testdata/dc46299f/generated/types-local.gen.js'
import * as e2545df from '../testdata/e2545df/generated/types.gen.js'
import * as earlierLocal from '../testdata/e2545df/generated/types-local.gen.js'
import * as ea809360 from '../testdata/ea809360/generated/types.gen.js'
import * as ea809360Channels from '../testdata/ea809360/generated/types-channels.gen.js'
import * as ea809360Local from '../testdata/ea809360/generated/types-local.gen.js'
import * as c5631c8 from '../testdata/released/generated/types.gen.js'

// Checked by the compiler, never called.
expectTypeOf(async (client: Client, tw: Backend, name: string) => {
  for (const { board, checkout, sweep, delete_ } of [c5631c8, e2545df, r084b307f]) {
    client.query(board({ list: 1 }))
    client.query(delete_({ anything: 1 }))
    client.mutate(checkout({ anything: 1 }))
    client.mutate(sweep({ list: null }))
  }
  for (const { move } of [earlierLocal, local]) client.mutate(move({ state: null, ids: null }))
  await tw.publish(channels.roomChannel({ id: 1 }), 'hi')
  client.query(bb17bb23.board({ list: 1 }))
  client.query(laterLocal.issues({}))
  client.channel(laterChannels.roomChannel({ id: 1 }))
  client.query(dc46299f.board({ list: 1 }))
  client.query(dc46299fLocal.issues({}))
  client.channel(dc46299fChannels.roomChannel({ id: 1 }))
  client.query(ea809360.board({ list: 1 }))
  client.query(ea809360Local.issues({}))
  client.channel(ea809360Channels.roomChannel({ id: 1 }))

  const initial: InitialRows = await tw.read(local.issues({}))
  useLiveQuery(local.issues({}), { initial: await tw.read(local.issues({})) })
  const readAny = <Row>(query: QueryRef<Row>): Promise<InitialRows> => tw.read(query)
  expectTypeOf(useStream(name).values).toEqualTypeOf<readonly unknown[]>()
  expectTypeOf(useStream<string>(`reply.${name}`).values).toEqualTypeOf<readonly string[]>()

  const optimistic = (tx: Tx, { id }: { id: number }) => tx.update('anything', id, { any: 1 })
  const again: MutationDefinition<{ id: number }, null> = defineMutation('move', { local: optimistic })
  const options: HandlerOptions = { mutations: { anything: ({ input }: MutationCall) => input } }
  return [initial, readAny, again, tw.handler(options), tw.handler<Request>({ mutations: { a: () => 1 } })]
}).toBeFunction()

it('the definitions of earlier releases still give writes', () => {
  const releases = [c5631c8, e2545df, r084b307f, bb17bb23, dc46299f, ea809360]
  const writes = releases.map(({ removeCard }) => removeCard({ id: 1 }))
  expect(writes).toMatchObject(Array(6).fill({ mutation: 'remove-card', input: { id: 1 } }))
})
