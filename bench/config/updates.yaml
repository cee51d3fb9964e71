# A declared update of the issue tracker, and lists that show it, for the scenarios pgbench and updates.
entities:
  - name: project
    from: project
    visible: id IN (SELECT project_id FROM member WHERE person_id = $actor.id)
  - name: issue
    from: issue
    visible: project_id IN VISIBLE project
    write: "TRUE"
    writable: [points]
queries:
  - {name: newest, entity: issue, where: project_id = $p, order: id DESC, limit: 50, guard: authenticated}
mutations:
  - {name: estimate, entity: issue, update: {points: $points}, guard: authenticated}
