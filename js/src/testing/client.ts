import { type Client, type ClientWithStreams, createClient, type LinkedClient } from '../client/client.js'
import type { AnyRow, ChannelRef, ChannelTypes, QueryRef, TypeOf } from '../definitions/definitions.js'
import type { StreamName } from '../definitions/names.js'
import type { LocalOptions } from '../local/types.js'
import type { MutationDefinition, Writing } from '../mutation/define.js'
import { requireValid } from '../mutation/input.js'
import { orm } from '../mutation/orm-hooks.js'
import { registry } from '../mutation/registry.js'
import { isOnce } from '../mutation/send.js'
import type { MutationRef } from '../mutation/types.js'
import { copyInput, underway } from '../mutation/writing.js'
import type { ClosedBy } from '../stream/types.js'
import type { Disposes } from '../util/dispose.js'
import { type ErrorDetails, TidewireError } from '../util/error.js'
import { randomId } from '../util/id.js'
import { StubServer } from './stub.js'
import { shapeOf, stubLocal } from './stub-local.js'

export interface TestClientOptions {
  /** The signed-in user. Default: anonymous. */
  readonly user?: string | undefined
  /** The user's claims, for the optimistic updates that read them. */
  readonly claims?: object | undefined
  /**
   * Gives the client `tidewire/local`, with these options. Queries need the definitions of
   * `tidewire types --local`. An accepted write's update shows until the next `setRows`.
   */
  readonly local?: boolean | LocalOptions | undefined
}

export interface RecordedMutation {
  readonly mutation: string
  readonly input: unknown
}

export interface TestMember<T extends ChannelTypes = ChannelTypes> {
  readonly id: string
  readonly data?: TypeOf<T, 'presence'>
  readonly state?: TypeOf<T, 'state'>
}

/** A real client whose server is the test. Promises resolve once listeners have seen the change. */
export interface TestClient extends Client {
  /** Every mutation so far, rejected ones included. */
  readonly mutations: readonly RecordedMutation[]
  /** Every message that the client has published. */
  readonly published: readonly { readonly channel: string; readonly data: unknown }[]
  /** Makes a query `live` with rows; until then it is `loading`. A name covers every input. */
  setRows<Row = AnyRow>(query: QueryRef<Row> | string, rows: readonly Row[]): Promise<void>
  /** `code` is that of the error when refused. Default: TOPIC_FORBIDDEN. */
  setStatus(query: QueryRef<unknown> | string, status: 'live' | 'stale' | 'refused', code?: string): Promise<void>
  /** Cuts or restores the connection. Mutations wait for it only with `local`. */
  setOnline(online: boolean): Promise<void>
  /** Replaces a channel's members. Joining does not add the client's own user. */
  setPresence<T extends ChannelTypes>(channel: ChannelRef<T> | string, members: readonly TestMember<T>[]): Promise<void>
  /** Delivers a message to the channel's current listeners. */
  emit<T extends ChannelTypes>(channel: ChannelRef<T> | string, data: TypeOf<T, 'message'>): Promise<void>
  /** Decides a mutation's outcome. Without a handler it succeeds with null. */
  onMutation<Input, Result>(
    mutation: MutationDefinition<Input, Result> | string,
    handler: (input: Input) => Result | Promise<Result>,
  ): void
  /** Rejects a mutation from now on. The default code is MUTATION_REFUSED. */
  rejectMutation(
    mutation: { readonly mutation: string } | string,
    error?: ErrorDetails & { readonly code?: string },
  ): void
  /** Waits until new subscriptions have their data. */
  flush(): Promise<void>
}

/** What {@link createTestClient} makes. */
export interface TestClientWithStreams extends TestClient, ClientWithStreams {
  /**
   * Sets all values that a durable stream has so far; until then it is `loading`. They must begin
   * with the earlier ones. `closedBy` ends the stream.
   */
  setStream<Value>(name: StreamName<Value> | string, values: readonly Value[], closedBy?: ClosedBy): Promise<void>
}

const channelOf = (ref: ChannelRef | string) => (typeof ref === 'string' ? ref : ref.channel)
const mutationOf = (ref: { readonly mutation: string } | string) => (typeof ref === 'string' ? ref : ref.mutation)

/** Creates a client for component tests. Hooks use it by default. Close it afterwards. */
export function createTestClient({ user, claims, local }: TestClientOptions = {}): TestClientWithStreams & Disposes {
  const actor = { ...claims, id: user }
  const server: StubServer = new StubServer(user, (query, input) =>
    local ? shapeOf(linked, query, input, actor) : undefined,
  )
  const client = createClient({
    url: `ws://test.invalid/${randomId()}`,
    WebSocket: server._WebSocket,
    // The outbox takes a client without a token for anonymous.
    token: local && user ? 'test' : undefined,
    local: local ? stubLocal({ user, ...(local !== true && local) }, run) : undefined,
  })
  const linked = client as ClientWithStreams as LinkedClient
  const mutations: RecordedMutation[] = []
  const handlers = new Map<string, (input: never) => unknown>()
  const flush = () => server._settle()

  async function run(mutation: string, input: unknown): Promise<unknown> {
    const names = registry.get(mutation)?.options._names
    const sent = copyInput(input)
    const copy = names?.input.to('page', sent) ?? sent
    server._writeBegins()
    mutations.push({ mutation, input: copy })
    const result = (await handlers.get(mutation)?.(copy as never)) ?? null
    return names?.result.to('server', result) ?? result
  }

  async function runIfValid({ mutation, input, _options }: MutationRef): Promise<unknown> {
    requireValid(mutation, input, _options)
    return await run(mutation, input)
  }

  function mutate(write: MutationRef): Writing {
    const writing = start(write)
    return write._options._names?.writing(writing) ?? writing
  }

  function start(write: MutationRef): Writing {
    // A write that is sent once bypasses the outbox, so its handler takes the place of its `send`.
    const send = (input: unknown) => run(write.mutation, input)
    const stubbed = isOnce(write._options) ? { ...write, _options: { ...write._options, send } } : write
    const writing = linked._context.plugin?.mutate(stubbed)
    if (!writing) return underway(write.mutation, runIfValid(write))
    // The rows get a write only when the test sets them, which nothing should have to wait for.
    return Object.defineProperty(writing, 'settled', { get: () => writing.accepted })
  }

  // A stream's `stop` is an HTTP request, which the stub's socket would not see.
  const { _shared: shared } = linked
  linked._shared = (kind, key, make) =>
    shared(kind, key, () => {
      const made = make()
      if (kind !== 'stream') return made
      const stop = () => {
        server._streams._stop(`stream/${key}`)
        return flush()
      }
      return Object.assign(made, { stop })
    })

  const controls: Omit<TestClientWithStreams, Exclude<keyof ClientWithStreams, 'mutate'>> = {
    mutations,
    published: server._published,
    flush,
    mutate: mutate as Client['mutate'],
    async setStream(name, values, closedBy) {
      server._streams._set(`stream/${name}`, values, closedBy)
      await flush()
    },
    setRows(query, rows) {
      const sent = orm._rowsOf?.(typeof query === 'string' ? query : query.query)?.to('server', rows) ?? rows
      server._setQuery(query, { rows: JSON.parse(JSON.stringify(sent)), status: 'live' })
      return flush()
    },
    setStatus(query, status, code = 'TOPIC_FORBIDDEN') {
      server._setQuery(query, { status, code })
      return flush()
    },
    setOnline(online) {
      server._setOnline(online)
      if (online) client.wake()
      return flush()
    },
    setPresence(channel, members) {
      const listed = members.map(({ id, data, state }) => ({ id, data, sessions: [id], state: { [id]: state } }))
      server._setRoster(channelOf(channel), listed)
      return flush()
    },
    async emit(channel, data) {
      await flush()
      server._emit(channelOf(channel), data)
      await flush()
    },
    onMutation: (mutation, handler) => void handlers.set(mutationOf(mutation), handler),
    rejectMutation(mutation, { code = 'MUTATION_REFUSED', ...details } = {}) {
      handlers.set(mutationOf(mutation), () => Promise.reject(new TidewireError(code, details)))
    },
  }
  client.connect()
  return Object.assign(client, controls)
}
