/** The React hook of `tidewire/ai`. */
import { useEffect, useMemo, useRef, useState, useSyncExternalStore } from 'react'
import { canonical } from '../query/checksum.js'
import { useOptions } from '../react-provider.js'
import { type ChatActions, type ChatOptions, type ChatState, createChat } from './chat.js'
import type { ChatMessage } from './types.js'

/** What `useLiveChat` gives. */
export interface LiveChatHook<Message extends ChatMessage = ChatMessage, Row = unknown>
  extends ChatState<Message, Row>,
    ChatActions {}

/**
 * The messages of a chat with their replies as they are written, and the user's actions. All
 * options may be other objects in each render.
 */
export function useLiveChat<Message extends ChatMessage = ChatMessage, Row = unknown>(
  options: ChatOptions<Row>,
): LiveChatHook<Message, Row> {
  const { id, query } = options
  const { client } = useOptions(options)
  const latest = useRef(options)
  useEffect(() => {
    latest.current = options
  })
  const queryKey = canonical([query.query, JSON.parse(JSON.stringify(query.input ?? {}))])
  // As in the other hooks, `initial` belongs to the query of the first render.
  const [first] = useState({ queryKey, initial: options.initial })
  // biome-ignore lint/correctness/useExhaustiveDependencies: queryKey stands for the query.
  const { chat, rendered } = useMemo(() => {
    const initial = queryKey === first.queryKey ? first.initial : undefined
    // An action that outlives a change of the chat must still go to the earlier one.
    const fixed: Partial<ChatOptions> = { id, query, client, initial }
    const current = new Proxy(options, {
      get: (_, name: keyof ChatOptions) => (name in fixed ? fixed[name] : latest.current[name]),
    })
    const chat = createChat<Message, Row>(current)
    return { chat, rendered: chat.getSnapshot() }
  }, [id, queryKey, client])
  const { getSnapshot, subscribe, ...actions } = chat
  return { ...useSyncExternalStore(subscribe, getSnapshot, () => rendered), ...actions }
}
