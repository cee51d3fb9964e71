name: replay
database: ${DATABASE_URL}
log: {level: error}
auth:
  anonymous: true
  jwt: {secret_env: TIDEWIRE_JWT_SECRET}
backend_keys: [{name: backend, key_env: BACKEND_KEY}]
allowed_origins: [https://app.example.com]
app: {url: "${APP_URL}", secret_env: APP_SECRET, webhooks: [connected, disconnected]}
timing: {presence_grace: 0s}
limits: {frame_bytes: 4096, queue_bytes: 150000, presence_bytes: 64, state_bytes: 64}
channels:
  - pattern: project.{id}
    guard: authenticated
    row: {entity: project, write: owner_id = $actor.id, never_reused: true}
    history: {size: 10, ttl: 24h}
  - {pattern: "builds.{project}.{build}", guard: authenticated, row: {entity: project, key: {id: project}}}
  - {pattern: "room.{id}", guard: authenticated, presence: true, webhooks: [joined, left, occupied, vacated]}
  - pattern: trusted.{id}
    guard: authenticated
    presence: true
    presence_data: {user: $actor.id, org: $actor.org, avatar: $actor.picture}
durable_streams:
  - pattern: reply.{project}.{run}
    guard: authenticated
    row: {entity: project, key: {id: project}, write: owner_id = $actor.id, never_reused: true}
documents:
  - {pattern: "page.{id}", guard: authenticated, row: {entity: page, write: owner_id = $actor.id, never_reused: true}, updates: page_updates}
entities:
  - {name: project, from: projects, visible: id IN (SELECT project_id FROM members WHERE user_id = $actor.id)}
  - {name: page, from: pages, visible: project_id IN VISIBLE project}
  - {name: comment, from: comments, visible: "TRUE"}
  - {name: essay, from: essays}
queries:
  - {name: threads, entity: page, order: id, include: {comments: {many: comment, by: page_id, order: id}}, guard: authenticated}
  - {name: comments, entity: comment, where: id <= $last, order: id, guard: public}
  - {name: essays, entity: essay, order: id, guard: public}
