name: replay
database: ${DATABASE_URL}
log: {level: error}
auth:
  anonymous: true
  jwt: {secret_env: TIDEWIRE_JWT_SECRET}
backend_keys: [{name: backend, key_env: BACKEND_KEY}]
postgres:
  row_security: {role: replay_user, anonymous_role: replay_guest, settings: {app.user_id: sub, app.org: org}}
channels:
  - {pattern: "note.{id}", guard: authenticated, row: {entity: note}}
entities:
  - {name: note, from: notes, row_security: true, writable: [title, org]}
  - {name: report, from: reports, row_security: true}
queries:
  - {name: notes, entity: note, order: id, guard: public}
  - {name: reports, entity: report, order: id, guard: public}
  - {name: total, entity: note, values: {notes: count(*)}, guard: public}
mutations:
  - {name: addNote, entity: note, insert: {id: $id, title: $title, org: $org}, guard: public}
  - {name: editNote, entity: note, update: {title: $title, org: $org}, guard: public}
  - {name: deleteNote, entity: note, delete: true, guard: public}
  - {name: shout, sql: ["UPDATE notes SET title = upper(title) WHERE id = $id RETURNING id, title"], row_security: true, guard: public}
