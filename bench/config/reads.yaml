# A list under a membership rule, as a backend reads it to render a page.
backend_keys: [{name: bench, key: bench-admin-key-of-at-least-32-bytes, role: admin}]
entities:
  - name: issue
    from: issue
    visible: project_id IN (SELECT project_id FROM member WHERE person_id = $actor.id)
queries:
  - name: list
    entity: issue
    where: project_id = $p
    order: id DESC
    limit: 50
    guard: authenticated
