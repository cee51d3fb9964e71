auth: {anonymous: true}
database: sqlite:todos.db
entities:
  - {name: todo, from: todos, writable: [title, done]}
queries:
  - {name: todos, entity: todo, order: id, guard: public}
mutations:
  - {name: addTodo, entity: todo, insert: {id: $id, title: $title, done: false}, guard: public}
  - {name: setDone, entity: todo, update: {done: $done}, guard: public}
