name: replay
database: ${DATABASE_URL}
log: {level: error}
auth: {jwt: {secret_env: TIDEWIRE_JWT_SECRET}}
entities:
  - {name: person, from: people, visible: org = $actor.org, hide: [token], write: "TRUE", writable: [name, owner, salary, team, done]}
  - {name: team, from: teams, visible: boss = $actor.id}
# Each query admits ann to other columns, and in another way.
queries:
  - {name: directory, entity: person, columns: [name], guard: authenticated}
  - {name: payroll, entity: person, columns: [owner, salary], where: owner = $actor.id, guard: authenticated}
  - {name: phones, entity: person, columns: [phone], guard: actor.id == "ann"}
  - {name: grades, entity: person, columns: [grade], where: team = $team, guard: input.team == 1}
  - {name: open, entity: person, columns: [todo, done], where: done = 0, order: id, limit: 1, guard: authenticated}
  - {name: reviews, entity: team, include: {people: {many: person, by: team, columns: [team, review]}}, guard: authenticated}
mutations:
  - {name: add, entity: person, insert: {id: $id, name: $name}, guard: authenticated}
  - {name: save, entity: person, upsert: {id: $id, name: $name}, guard: authenticated}
  - {name: edit, entity: person, update: {name: $name, salary: $salary, owner: $owner, team: $team}, conflict: server-wins, accept: REFERENCE_UNCHECKED, guard: authenticated}
  - {name: raise, entity: person, increment: {salary: $by}, guard: authenticated}
  - {name: finish, steps: [{name: all, entity: person, each: $ids, key: {id: $item}, update: {done: 1}}], guard: authenticated}
  - {name: remove, entity: person, delete: true, guard: authenticated}
  - {name: promote, sql: ["UPDATE people SET grade = grade + 1 WHERE id = $id RETURNING id, grade, salary"], unfiltered: true, guard: authenticated}
  - {name: dismiss, sql: ["DELETE FROM people WHERE id = $id RETURNING id, phone, review"], unfiltered: true, guard: authenticated}
