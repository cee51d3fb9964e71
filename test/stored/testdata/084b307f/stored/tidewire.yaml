name: replay
database: ${DATABASE_URL}
log: {level: error}
auth:
  anonymous: true
  jwt: {secret_env: TIDEWIRE_JWT_SECRET}
backend_keys: [{name: backend, key_env: BACKEND_KEY}]
app: {url: "${APP_URL}", secret_env: APP_SECRET}
timing: {drain_window: 0s}
streams: {channels: "sqlite:streams.db", objects: "sqlite:objects.db"}
channels:
  - {pattern: "room.{id}", guard: authenticated, presence: true, webhooks: [joined, left, occupied, vacated]}
# The streams must neither expire nor fall idle in their archive.
durable_streams:
  - {pattern: "reply.{project}.{run}", guard: authenticated, ttl: 876000h, idle: 876000h}
documents:
  - {pattern: "page.{id}", guard: authenticated, row: {entity: page, write: "TRUE"}, updates: page_updates}
entities:
  - {name: page, from: pages, visible: "TRUE"}
