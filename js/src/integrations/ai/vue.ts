/** The Vue hook of `tidewire/ai`. */
import type { MaybeRefOrGetter } from 'vue'
import { hook } from '../../bindings/reactivity/vue.js'
import type { Refs } from '../../bindings/vue.js'
import type { ChatOptions, ChatSessionHook } from './chat-types.js'
import { chatHook, FUNCTIONS, VALUES } from './hook.js'
import type { ChatMessage } from './types.js'

export type { ChatSessionHook, PagedChatHook } from './chat-types.js'

/** The messages of a chat with their replies as they are written, and the user's actions. */
export function useLiveChat<Message extends ChatMessage = ChatMessage, Row = unknown>(
  options: MaybeRefOrGetter<ChatOptions<Row>>,
): Refs<ChatSessionHook<Message, Row>> {
  return hook(chatHook, VALUES, FUNCTIONS)(options)
}
