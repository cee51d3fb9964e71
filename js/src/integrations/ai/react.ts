/** The React hook of `tidewire/ai`. */
import { useEffect, useMemo, useRef, useState, useSyncExternalStore } from 'react'
import type { ChatActions, ChatOptions, ChatSessionHook, ChatState } from './chat-types.js'
import { createFollowingChat, keyOf } from './hook.js'
import type { ChatMessage } from './types.js'

export type { ChatSessionHook, PagedChatHook } from './chat-types.js'

/** What `useLiveChat` gives, without its pagination. */
export interface LiveChatHook<Message extends ChatMessage = ChatMessage, Row = unknown>
  extends ChatState<Message, Row>,
    ChatActions {}

/**
 * The messages of a chat with their replies as they are written, and the user's actions. All
 * options may be other objects in each render.
 */
export function useLiveChat<Message extends ChatMessage = ChatMessage, Row = unknown>(
  options: ChatOptions<Row>,
): ChatSessionHook<Message, Row> {
  const { id, query, client } = options
  const latest = useRef(options)
  useEffect(() => {
    latest.current = options
  })
  const queryKey = keyOf(query)
  // As in the other hooks, `initial` belongs to the query of the first render.
  const [first] = useState({ queryKey, initial: options.initial })
  // biome-ignore lint/correctness/useExhaustiveDependencies: queryKey stands for the query.
  const { chat, rendered } = useMemo(() => {
    const initial = queryKey === first.queryKey ? first.initial : undefined
    const chat = createFollowingChat<Message, Row>({ id, query, client, initial }, () => latest.current)
    return { chat, rendered: chat.getSnapshot() }
  }, [id, queryKey, client])
  const { getSnapshot, subscribe, ...actions } = chat
  return { ...useSyncExternalStore(subscribe, getSnapshot, () => rendered), ...actions }
}
