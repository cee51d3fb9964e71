# A total under the membership rule, for the scenario totals.
entities:
  - name: project
    from: project
    visible: id IN (SELECT project_id FROM member WHERE person_id = $actor.id)
  - {name: expense, from: expense, visible: project_id IN VISIBLE project}
queries:
  - name: total
    entity: expense
    where: project_id = $p
    values: {n: count(*), amount: sum(amount)}
    guard: authenticated
