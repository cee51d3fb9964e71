name: replay
database: ${DATABASE_URL}&user=replay_outsider
log: {level: error}
auth: {jwt: {secret_env: TIDEWIRE_JWT_SECRET}}
backend_keys: [{name: backend, key_env: BACKEND_KEY}]
sets:
  - {name: published, sql: SELECT id FROM posts WHERE day <= 'today', unfiltered: true}
entities:
  - {name: note, from: notes, visible: owner = $actor.id, writable: [body, pinned], imported_policies: "2fd076305a56"}
  - {name: post, from: posts, visible: "TRUE"}
queries:
  - {name: notes, entity: note, order: id, guard: authenticated}
  - {name: past, sql: SELECT id FROM posts WHERE day < 'today', key: id, guard: authenticated}
  - {name: published, entity: post, where: id IN SET published, order: id, guard: authenticated}
mutations:
  - {name: addNote, entity: note, insert: {id: $id, body: $body, owner: $actor.id}, guard: authenticated}
  - {name: editNote, entity: note, update: {body: $body}, guard: authenticated}
  - {name: deleteNote, entity: note, delete: true, guard: authenticated}
