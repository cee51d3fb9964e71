# The configuration of the Tidewire server on this machine. Every key, with its default, is in
# /usr/share/doc/tidewire/tidewire.yaml. After a change: systemctl reload tidewire, or restart.
#
# Everybody on this machine may read this file. Secrets belong into tidewire.env beside it.

addr: ":8080"

# Who may connect, and who may do what. Until then, nobody may anything.
#
# auth:
#   jwt: {secret_env: JWT_SECRET}
# backend_keys:
#   - {name: shop, key_env: SHOP_KEY}
# channels:
#   - pattern: room.{room}
#     guard: actor.id != ""
#     write: true
#     presence: true
#     history: {size: 1000, ttl: 24h}
