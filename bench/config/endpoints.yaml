# Live endpoints declare no entity and no query.
profiling: true # for the live heap
backend_keys:
  - {name: bench, key: bench-admin-key-of-at-least-32-bytes, role: admin}
  - {name: app, key: bench-backend-key-of-at-least-32-bytes}
