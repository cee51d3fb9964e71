# The settings of all scenarios with a database. Each appends its entities and queries.
auth: {jwt: {secret: bench-secret-of-at-least-32-bytes}}
log: {level: error}
streams: {objects: memory}
limits:
  accepts_per_second: 1000000
  accept_burst: 1000000
  frames_per_second: 10000000
  frame_burst: 65536
  live_queries: 100000
