# A query that takes the database 100 ms, for the scenario storm.
entities:
  - {name: person, from: person, visible: "TRUE"}
queries:
  - {name: slow, sql: 'SELECT id, name FROM person WHERE id = (SELECT slowly($p))', key: id, guard: authenticated}
