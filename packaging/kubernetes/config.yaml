# The server's configuration. Its secrets are in the environment, from the Secret "tidewire":
# kubectl create secret generic tidewire --from-literal=JWT_SECRET=… --from-literal=SHOP_KEY=…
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
streams: {channels: sqlite:tidewire.db}
log: {format: json}
