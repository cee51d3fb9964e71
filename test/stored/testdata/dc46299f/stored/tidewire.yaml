name: replay
database: ${DATABASE_URL}
log: {level: error}
auth:
  anonymous: true
  jwt: {secret_env: TIDEWIRE_JWT_SECRET}
backend_keys: [{name: backend, key_env: BACKEND_KEY}]
app: {url: "${APP_URL}", secret_env: APP_SECRET}
timing: {drain_window: 0s}
streams: {channels: memory, objects: "sqlite:objects.db"}
objects:
  - {pattern: "project.{id}", guard: authenticated, row: {entity: project}}
# The streams must neither expire nor fall idle in their archive.
durable_streams:
  - {pattern: "reply.{id}.{run}", guard: authenticated, row: {entity: project}, ttl: 876000h, idle: 876000h}
documents:
  - {pattern: "page.{id}", guard: authenticated, row: {entity: project, write: "TRUE"}, updates: edits}
entities:
  - {name: project, from: projects, visible: id IN (SELECT project_id FROM members WHERE user_id = $actor.id)}
  - {name: card, from: cards, visible: org = $actor.org, write: "TRUE", writable: [title]}
mutations:
  - {name: addCard, entity: card, insert: {id: $id, title: $title, org: $actor.org}, webhooks: [committed], guard: authenticated}
  - {name: editCard, entity: card, update: {title: $title}, webhooks: [committed], guard: authenticated}
  - {name: removeCard, entity: card, delete: true, webhooks: [committed], guard: authenticated}
  - name: copyCard
    require: $id IN VISIBLE card
    sql: INSERT INTO cards SELECT id + 1, title, org FROM cards WHERE id = $id RETURNING id
    webhooks: [committed]
    guard: authenticated
