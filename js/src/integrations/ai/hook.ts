/** What `useLiveChat` does in every framework. */
import type { Hook, View } from '../../bindings/hooks.js'
import { type Client, theClient } from '../../client/client.js'
import { canonical } from '../../util/checksum.js'
import { encodeInput } from '../../util/json.js'
import { createChat } from './chat.js'
import type { ChatOptions, ChatSession, ChatSessionHook } from './chat-types.js'
import type { ChatMessage } from './types.js'

/** The options that choose a chat. The others may change while it is shown. */
type Fixed<Row> = Pick<ChatOptions<Row>, 'id' | 'query' | 'client' | 'initial'>

/** Returns a text that equal queries have in common. */
export const keyOf = (query: ChatOptions['query']): string =>
  canonical([query.query, JSON.parse(encodeInput(query.input ?? {}))])

/**
 * Makes a chat that reads a component's latest options. An action that outlives a change of the
 * chat must still go to the earlier one, so those that choose it are fixed.
 */
export function createFollowingChat<Message extends ChatMessage, Row>(
  fixed: Fixed<Row>,
  latest: () => ChatOptions<Row>,
): ChatSession<Message, Row> {
  const get = (options: ChatOptions<Row>, name: keyof ChatOptions) => (name in fixed ? options : latest())[name]
  return createChat(new Proxy<ChatOptions<Row>>(fixed, { get }))
}

export const VALUES = [
  'messages',
  'status',
  'error',
  'hasOlder',
  'hasNewer',
  'loadingMore',
] satisfies (keyof ChatSessionHook)[]

export const FUNCTIONS = [
  'sendMessage',
  'regenerate',
  'addToolApprovalResponse',
  'addToolOutput',
  'stop',
  'retry',
  'remove',
  'loadOlder',
  'loadNewer',
  'jumpToNewest',
] satisfies (keyof ChatSessionHook)[]

function viewOf({ getSnapshot, subscribe, ...actions }: ChatSession): View<ChatSessionHook> {
  const first = { ...getSnapshot(), ...actions }
  return { getSnapshot: () => ({ ...getSnapshot(), ...actions }), subscribe, _first: () => first }
}

/** The hook of the frameworks with signals. */
export function chatHook(): Hook<[ChatOptions], ChatSessionHook> {
  let latest: ChatOptions
  let shown: { readonly key: string; readonly client: Client; readonly view: View<ChatSessionHook> } | undefined
  return (options) => {
    latest = options
    const { id, query } = options
    const client = theClient(options.client)
    const key = canonical([id, keyOf(query)])
    if (shown?.key === key && shown.client === client) return shown.view
    // As in the other hooks, `initial` belongs to the query of the first render.
    const initial = shown ? undefined : options.initial
    shown = { key, client, view: viewOf(createFollowingChat({ id, query, client, initial }, () => latest)) }
    return shown.view
  }
}
