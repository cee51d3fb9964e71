name: replay
database: ${DATABASE_URL}
log: {level: error}
auth:
  anonymous: true
  jwt: {secret_env: TIDEWIRE_JWT_SECRET}
backend_keys: [{name: backend, key_env: BACKEND_KEY}]
app: {url: "${APP_URL}", secret_env: APP_SECRET}
# The idempotency keys and the streams must not expire in their archive.
timing: {drain_window: 0s, keep_answers: 876000h}
streams: {channels: memory, objects: "sqlite:objects.db"}
objects:
  - {pattern: "project.{id}", guard: authenticated, row: {entity: project}}
durable_streams:
  - {pattern: "reply.{id}.{run}", guard: authenticated, row: {entity: project}, ttl: 876000h, idle: 876000h}
documents:
  - {pattern: "page.{id}", guard: authenticated, row: {entity: project, write: "TRUE"}, updates: edits}
entities:
  - {name: project, from: projects, visible: id IN (SELECT project_id FROM members WHERE user_id = $actor.id)}
  - {name: card, from: cards, visible: org = $actor.org, write: org = $actor.org, writable: [title]}
queries:
  - {name: cards, entity: card, order: id, guard: authenticated}
mutations:
  - {name: addCard, entity: card, insert: {id: $id, title: $title, org: $actor.org}, webhooks: [committed], guard: authenticated}
  - {name: editCard, entity: card, update: {title: $title}, webhooks: [committed], guard: authenticated}
  - {name: removeCard, entity: card, delete: true, webhooks: [committed], guard: authenticated}
