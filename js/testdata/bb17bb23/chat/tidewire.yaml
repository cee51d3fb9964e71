entities:
  - {name: turn, from: turns, visible: "TRUE", writable: [chat, body]}
queries:
  - {name: turns, entity: turn, where: chat = $chat, order: created_at DESC, page: {size: 50}, guard: authenticated}
mutations:
  - {name: say, entity: turn, insert: {id: $id, chat: $chat, author: $actor.id, body: $body}, guard: authenticated}
durable_streams:
  - {pattern: "reply.{chat}.{run}", guard: authenticated}
