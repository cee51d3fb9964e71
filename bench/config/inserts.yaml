# A declared insert and an upsert of the issue tracker's comments, for the scenario updates.
entities:
  - name: project
    from: project
    visible: id IN (SELECT project_id FROM member WHERE person_id = $actor.id)
  - name: issue
    from: issue
    visible: project_id IN VISIBLE project
  - name: comment
    from: comment
    visible: issue_id IN VISIBLE issue
    write: "TRUE"
    writable: [issue_id, body]
queries:
  - {name: comments, entity: comment, where: issue_id = $issue, order: id, limit: 50, guard: authenticated}
mutations:
  - {name: insert, entity: comment, insert: {issue_id: $issue, body: $body}, guard: authenticated}
  - {name: upsert, entity: comment, upsert: {id: $id, issue_id: $issue, body: $body}, guard: authenticated}
