# The nodes' configuration. Its secrets are in the environment, from the Secret "tidewire":
# kubectl create secret generic tidewire --from-literal=JWT_SECRET=… --from-literal=SHOP_KEY=… \
#   --from-literal=ENGINE_URL=postgres://…
name: ${POD_NAME}
cluster:
  engine: ${ENGINE_URL}
auth:
  jwt: {secret_env: JWT_SECRET}
backend_keys:
  - {name: shop, key_env: SHOP_KEY}
channels:
  - pattern: room.{room}
    guard: actor.id != ""
    write: true
    presence: true
    history: {size: 1000, ttl: 24h}
# Clients move over this time, so that the other nodes and the database take them in at leisure.
timing: {drain_window: 30s}
log: {format: json}
