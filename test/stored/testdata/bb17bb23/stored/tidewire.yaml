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
# The streams must neither expire nor lose their lease in their archive.
durable_streams:
  - {pattern: "reply.{run}", guard: authenticated, ttl: 876000h, idle: 876000h, lease: 876000h, max_bytes: 4000000}
documents:
  - {pattern: "page.{id}.{part}", guard: authenticated, row: {entity: page, write: "TRUE"}, updates: page_updates, columns: {part: part}}
entities:
  - {name: page, from: pages, visible: "TRUE"}
