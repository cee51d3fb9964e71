name: replay
database: ${DATABASE_URL}
log: {level: error}
auth:
  anonymous: true
  jwt: {secret_env: TIDEWIRE_JWT_SECRET}
backend_keys: [{name: backend, key_env: BACKEND_KEY}]
documents:
  - {pattern: "card.{id}", guard: authenticated, row: {entity: card, write: "TRUE", never_reused: true}, updates: edits, min_editor_version: 2}
entities:
  - {name: card, from: cards, visible: org = $actor.org AND trashed = 0, write: "TRUE", writable: [title, lane, stock]}
queries:
  - {name: cards, entity: card, order: id, guard: authenticated}
mutations:
  - name: addCard
    entity: card
    insert: {id: $id, title: $title, lane: $lane, stock: $stock, org: $actor.org}
    input:
      - {name: title, length: {min: 1, max: 8}, aliases: [label]}
      - {name: lane, in: [todo, done], default: todo}
      - {name: stock, type: int, range: {min: 0, max: 9}}
    guard: authenticated
  - {name: take, entity: card, decrement: {stock: $count}, guard: authenticated}
  - {name: moveAll, entity: card, where: lane = $from, update: {lane: $to}, guard: authenticated}
  - {name: trash, entity: card, update: {trashed: 1}, may_hide: [trashed], guard: authenticated}
  - name: clear
    guard: authenticated
    steps:
      - {name: optional, entity: card, where: lane = $first, delete: true, may_miss: true}
      - {name: required, entity: card, where: lane = $second, delete: true}
