# Rate limits are lifted so that one connection can saturate the server. The peers have none.
auth: {anonymous: true}
backend_keys: [{name: bench, key: bench-key-0123456789}]
log: {level: error}
limits:
  accepts_per_second: 1000000
  accept_burst: 1000000
  frames_per_second: 10000000
  frame_burst: 65536
  queue_messages: 4096
  queue_bytes: 16777216
  dropped_frames: 32768
channels:
  - pattern: '**'
    guard: public
    write: true
    presence: true
