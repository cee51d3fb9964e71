# The configuration of a Tidewire server, with every key. docs/reference/configuration.md says more.
#
#   TIDEWIRE_JWT_SECRET=… TIDEWIRE_BACKEND_KEY=… tidewire serve -c examples/tidewire.yaml
#
# Numbers and durations are the defaults: leave out those that you do not change.

addr: ":8080" # [host]:port
name: "" # of this node; if empty, a name is made at each start
build: "" # of the application; clients of another build are told

# Pages of other hosts that may connect.
allowed_origins:
  - https://app.example.com
  - https://*.example.org

trusted_proxies: [] # addresses or CIDR ranges whose X-Forwarded-For is used
compression: false # permessage-deflate, for publications of at least 256 bytes
env_file: [] # such as .env; the environment takes precedence
import: [] # files with further declarations, such as tidewire/*.yaml
reload: manual # watch also reloads when this file changes
profiling: false # CPU and memory profiles for admin keys
http_connections: 16384 # those without a WebSocket
http_fallback: true # HTTP streaming and long polling where WebSocket is blocked

# With both, the server speaks TLS only.
tls:
  cert: "" # file
  key: "" # file

# Who may connect. If this is empty, no client can. `tidewire dev` lets in programs and pages of its machine.
auth:
  anonymous: false # true lets clients connect without a token
  api_keys: [] # programs: - {name: robot, key_env: ROBOT_KEY}, or key: for the key itself
  jwt: # one of secret, secret_env, jwks_url, jwks_file
    secret_env: TIDEWIRE_JWT_SECRET # HS256; at least 32 bytes
    # secret: do-not-commit-secrets
    # jwks_url: https://login.example.com/.well-known/jwks.json
    # jwks_file: keys.json
    issuer: "" # required iss
    audience: [] # accepted aud; required without a secret
    leeway: 0s
    previous_secrets: [] # also accepted during a rotation
    actor_prefix: "" # put before sub; only one issuer may omit it
    # require: actor.claims.azp == 'https://app.example.com'   # a condition that every token must meet
  issuers: [] # more entries like jwt; an issuer URL alone uses OpenID Connect discovery
  tenant_claim: "" # for limits.subscriptions_per_tenant
  # optional_claims: [link]   # claims that some users rightly lack

# Who may publish and read rosters over HTTP.
backend_keys:
  - name: shop
    key_env: TIDEWIRE_BACKEND_KEY # or key: for the key itself; at least 16 bytes
    role: backend # view, read and admin open the console at /console/

# Tables that the refresh of a live page may write again. Any other write pauses its page.
repeatable_writes: []

# What clients may do. The first pattern that matches counts; without one the channel is forbidden.
# guard: public, readonly, or a CEL expression over actor.id, actor.claims, action, channel, params.
channels:
  - pattern: news.** # everybody reads, backends publish
    guard: readonly
    history: # clients that reconnect in time miss nothing
      size: 1000 # messages; zero: no history
      ttl: 1h
      bytes: 4194304
      ack_window: 64 # unacknowledged messages, for clients that acknowledge
  - pattern: user.{id} # for one user only
    guard: actor.id != "" && actor.id == params.id
    write: false # the default: only backends publish
  - pattern: org.{org}.cursors
    guard: string(actor.claims.org) == params.org
    write: true # clients may publish
    presence: true # keep a roster
    presence_data: {name: $actor.name} # from claims, in place of what clients send
    # publish: app # the backend checks each message
    # webhooks: [joined, left, occupied, vacated] # reported to app.url
    # row: # only those who see a row of the database: docs/guides/permissions.md#row-guards
    #   entity: organization
    #   key: {id: org}
    #   write: id IN WRITABLE organization
    #   barrier: true
    #   every: 10s # accepts this delay under policies that are only reread at an interval
    #   never_reused: false # for objects, streams and documents: docs/guides/security.md#reused-keys
    # state: app # the backend supplies initial data; needs history
    # For slow subscribers: drop-newest (default), drop-oldest, disconnect, latest, or catch-up
    # (default with history).
    policy: latest
    flush_interval: 0s # for example 50ms: less CPU on a busy channel, more latency

# The same for durable objects. The action subscribe is to wait, read and follow; the action publish
# is to publish, append, trim and close.
objects:
  - pattern: job.{id}
    guard: actor.claims[?"job"].orValue("") == params.id
    write: false

# Replies that backends stream. The action subscribe is to read one, and publish to stop it.
durable_streams:
  - pattern: reply.{user}.{run}
    guard: actor.id == params.user
    write: true
    ttl: 24h
    idle: 5m
    lease: 20s
    # webhooks: [closed]
    max_bytes: 16MiB

# Yjs documents. They need a database, and an entity for their row.
documents: []
#  - pattern: page.{id}
#    guard: authenticated
#    row: {entity: page, write: owner_id = $actor.id}
#    updates: page_updates
#    touch: edited_at
#    max_bytes: 8MiB
#    min_editor_version: 0     # raise it when the editor gets a new kind of content
#    # columns: {part: part}   # with page.{id}.{part}: a document for each value of this column
#    # seed: app               # asks the backend for the first content
#    # webhooks: [changed]     # needs two more columns, which tidewire doctor prints

# The application's database, and live queries over it: postgres://…, mysql://… or sqlite:FILE
database: ""

postgres:
  replication_url: ""  # the server itself, if database goes through a pooler
  slot: ""             # a durable replication slot; temporary by default
  publication: tidewire
  connections: 12      # of one node, with those of a PostgreSQL cluster engine
  read_connections: 0  # 0 is a share of connections; a number raises connections if need be
  write_connections: 0
  transaction_bytes: 67108864
  # utc reads and writes timestamp columns as UTC instants, as most ORMs do; it is the default
  # if the database is in UTC. local leaves them without a zone.
  timestamps: ""
  # How actors appear to the policies of entities with row_security. Empty values fit Supabase.
  row_security:
    role: ""           # authenticated
    anonymous_role: "" # anon
    settings:          # {request.jwt.claims: $claims}; or, for example, {app.user_id: sub}
    allowed_roles: []  # the roles that a token's role claim may choose
    ignore_role_claim: false

mysql:
  read_connections: 8
  write_connections: 8
  timestamps: ""       # the zone in which the application writes: utc, local, Europe/Berlin, …
  transaction_bytes: 67108864

# Entities bound the queries over a table: no query shows a row or a column that its entity does not.
entities: []
#  - name: card
#    from: cards
#    visible: org = $actor.org # use policy only for what visible cannot express
#    policy: '!row.draft || row.owner == actor.id' # CEL over actor and row
#    hide: [internal_note] # or columns: those that may be shown
#    writable: [title, lane] # what mutations may take from a client
#    write: NOT archived # which records they may change
#    insert: member(board_id) # replaces write and visible for inserts
#    update: owner = $actor.id # replaces write for updates
#    update_check: lane <> 'done' # replaces update for the row after an update
#    delete: $actor.role = 'admin'
#    strict: true # locks the memberships that allow a write
#    row_security: false   # apply PostgreSQL's policies and grants
#    evaluate_policies: false # true never translates them
#    every: 1m # the longest delay of a rule with $now whose times are unknown
#    unfiltered: false     # true says that it is meant to get past them
#    imported_policies: "" # the fingerprint of policies that tidewire init has copied
#    accept: [] # refusals that are intended here, such as RULE_WITHOUT_JOIN; other declarations have it too
# Named conditions, called like functions: member(board_id).
rules: []
#  - {name: member, args: [board], where: $board IN (SELECT board_id FROM members WHERE user_id = $actor.id)}
sets: []
#  - name: my_boards
#    sql: SELECT board_id FROM members WHERE user_id = $actor.id
#    watch: {members: user_id = $actor.id}
#    entities: []
#    unfiltered: true
queries: []
#  - {name: load, entity: card, group: board_id, values: {cards: count(*)}, guard: public}
#  - name: titles
#    sql: SELECT DISTINCT title FROM cards WHERE board_id = $board ORDER BY title
#    key: title
#    watch: {cards: board_id = $board}
#    entities: [card]
#    unfiltered: false
#    guard: public
#  - name: feed
#    entity: card
#    where: created_at > $now - interval '7 days'
#    every: 1m # how often $now advances
#    orders: {new: created_at DESC, title: title} # the client chooses one
#    filter: [title, position] # what the client may test
#    sort: [position, created_at] # and sort by
#    page: {size: 50, max: 800}
#    include: {subtasks: {count: card, by: parent_id}}
#    guard: public
#  - {name: cards, entity: card, order: position, limit: 100, guard: public}
#  - name: board
#    from: cards
#    where: board_id = $board AND NOT archived
#    visible: org = $actor.org
#    order: position, created_at DESC
#    limit: 100
#    columns: [title, position]
#    input: [{name: board, type: uuid, list: false, optional: false, max: 64}]
#    guard: public

# Writes that clients may ask for. Each is done once, however often it is sent.
mutations: []
#  - {name: addCard, entity: card, insert: {title: $title, lane: todo, org: $actor.org}, guard: public}
#  - {name: renameCard, aliases: [retitleCard], entity: card, update: {title: $title}, conflict: server-wins, guard: public}
#  - {name: deleteCard, entity: card, delete: true, guard: public}
#  - {name: vote, entity: card, increment: {votes: 1}, guard: public}
#  - {name: saveCard, entity: card, upsert: {slug: $slug, title: $title, org: $actor.org}, on: [slug], insert_only: [org], guard: public}
#  - {name: unvote, entity: card, decrement: {votes: 1}, guard: public}
#  - {name: resetVotes, entity: card, where: id <= $upTo, update: {votes: 0}, may_hide: [votes], guard: public} # in a step, may_miss: true allows no match
#  - name: splitCard # all steps or none; a step may also have upsert, on, insert_only, update or increment
#    guard: public
#    steps:
#      - {name: parent, entity: card, insert: {title: $title, org: $actor.org}}
#      - {entity: card, each: $parts, insert: {title: $item.title, parent_id: $step.parent.id, org: $actor.org}}
#      - {entity: card, key: {id: $old}, delete: true}
#    input:
#      - {name: title, length: {min: 1, max: 80}, aliases: [label]}
#      - {name: parts.title, in: [Design, Build], default: Build}
#      - {name: old, type: int, range: {min: 1}}
#  - name: like
#    guard: authenticated
#    require: $card IN VISIBLE card # no rule applies to sql by itself
#    sql: ["INSERT INTO likes (card, member) VALUES ($card, $actor.id) ON CONFLICT DO NOTHING"]
#  - {name: invite, sql: ["INSERT INTO invites (email) VALUES ($email) RETURNING *"], withhold_rows: true, reveal_rows: false, guard: public}
#  - {name: checkout, call: /checkout, guard: public} # the application does it

# The application's backend, for mutations with call.
app:
  url: ""
  # secret_env: APP_SECRET # or secret
  # previous_secret: ${OLD_APP_SECRET} # during a rotation
  # ask: [connect] # the backend authenticates session cookies
  # headers: [Cookie]
  # webhooks: [connected, disconnected] # docs/guides/webhooks.md
  timeout: 5s

# Where histories of channels and logs of objects are kept: memory, or sqlite:FILE.
streams:
  channels: memory
  objects: sqlite:tidewire-objects.db
  file_bytes: 4294967296

# Several servers that share a PostgreSQL are one. Without an engine the server is alone.
cluster:
  engine: ""
  prefix: tidewire
  address: ""
  durable: false
  slots: 5 # replication slots of all nodes together; 1 is enough

limits:
  connections: 250000
  accepts_per_second: 1000
  accept_burst: 2000
  frame_bytes: 262144
  frames_per_second: 64
  frame_burst: 256
  channels_per_connection: 64
  subscriptions_per_tenant: 0 # no limit
  channels: 1000000
  live_queries_per_connection: 128
  live_queries: 0 # follows live_bytes
  queue_messages: 1024
  queue_bytes: 1048576
  dropped_frames: 32
  presence_bytes: 1024
  state_bytes: 1024
  publish_batch: 1000
  object_waits: 10000 # a quarter is reserved for backends
  object_waits_per_client: 256
  result_bytes: 33554432
  total_result_bytes: 268435456
  live_bytes: 0 # follows the memory of the container or machine
  related_bytes: 0 # as much as live_bytes
  row_guards: 50000
  document_bytes: 512MiB
  mutation_bytes: 32MiB
  signals_per_second: 0 # a share of the backend's time; another value is a fixed rate

timing:
  presence_grace: 10s
  presence_ttl: 1m
  heartbeat_interval: 15s
  ping_interval: 25s
  pong_timeout: 1m
  write_timeout: 10s
  hello_timeout: 10s
  idle_timeout: 2m
  command_timeout: 30s
  ack_timeout: 5s
  object_event: 30s
  reauthorize_interval: 30s
  drain_window: 5s
  header_timeout: 5s
  keep_answers: 168h

log:
  level: info # debug, info, warn, error
  format: text # text, json
