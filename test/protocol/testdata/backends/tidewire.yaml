name: replay
database: ${DATABASE_URL}
log: {level: error}
auth:
  anonymous: true
  jwt: {secret_env: TIDEWIRE_JWT_SECRET}
backend_keys: [{name: backend, key_env: BACKEND_KEY}]
app: {url: "${APP_URL}", secret_env: APP_SECRET}
allowed_origins: [https://app.example.com]
channels:
  - {pattern: news, guard: authenticated}
durable_streams:
  - pattern: reply.{id}.{run}
    guard: authenticated
    row: {entity: page, write: id IN WRITABLE page, never_reused: true}
    lease: 1h
    webhooks: [closed]
documents:
  - pattern: page.{id}.{part}
    guard: authenticated
    row: {entity: page, write: id IN WRITABLE page, never_reused: true}
    updates: page_updates
    columns: {part: part}
    webhooks: [changed]
entities:
  - {name: page, from: pages, visible: org = $actor.org, write: owner_id = $actor.id, writable: [title, votes]}
  - {name: item, from: items, visible: page_id IN VISIBLE page, write: page_id IN WRITABLE page, writable: [body]}
  - {name: marker, from: markers, visible: user_id = $actor.id, write: page_id IN VISIBLE page, writable: [seen]}
  - {name: comment, from: comments, visible: "TRUE"}
queries:
  - {name: pages, entity: page, order: id, guard: authenticated}
  - {name: items, entity: item, order: id, guard: authenticated}
  - {name: markers, entity: marker, order: page_id, guard: authenticated}
  - {name: threads, entity: page, order: id, include: {comments: {many: comment, by: page_id, order: id}}, guard: authenticated}
  - {name: comments, entity: comment, where: id <= $last, order: id, guard: public}
mutations:
  - {name: markRead, entity: marker, upsert: {page_id: $page, user_id: $actor.id, seen: $seen}, guard: authenticated}
  - {name: vote, entity: page, increment: {votes: $by}, guard: authenticated}
  - name: addPage
    guard: authenticated
    steps:
      - {name: page, entity: page, insert: {id: $id, org: $actor.org, owner_id: $actor.id, title: $title}}
      - {entity: item, each: $items, insert: {id: $item.id, page_id: $step.page.id, body: $item.body}}
  - name: removeItems
    guard: authenticated
    steps:
      - {entity: item, each: $ids, key: {id: $item}, delete: true}
  - {name: reset, sql: ["UPDATE pages SET votes = 0 WHERE id = $id"], require: $id IN WRITABLE page, guard: authenticated}
