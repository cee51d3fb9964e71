/** The Solid hook of `tidewire/ai`. */
import { hook } from '../../bindings/reactivity/solid.js'
import type { MaybeGetter } from '../../bindings/signals.js'
import type { ChatOptions, ChatSessionHook } from './chat-types.js'
import { chatHook, FUNCTIONS, VALUES } from './hook.js'
import type { ChatMessage } from './types.js'

export type { ChatSessionHook, PagedChatHook } from './chat-types.js'

/** The messages of a chat with their replies as they are written, and the user's actions. */
export function useLiveChat<Message extends ChatMessage = ChatMessage, Row = unknown>(
  options: MaybeGetter<ChatOptions<Row>>,
): ChatSessionHook<Message, Row> {
  return hook(chatHook, VALUES, FUNCTIONS)(options)
}
