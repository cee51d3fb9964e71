# More queries for board.yaml, for the scenario search.
  - name: search
    sql: |
      SELECT id, title FROM issue
      WHERE to_tsvector('english', title) @@ websearch_to_tsquery('english', $q)
      ORDER BY id DESC LIMIT 20
    key: id
    guard: authenticated
  - {name: unrelated, entity: person, where: id > $p, order: id, limit: 50, guard: authenticated}
