# A page of a data table and its total, as in the guide to filters, for the scenario datatable.
profiling: true # for the live heap
backend_keys: [{name: bench, key: bench-admin-key-of-at-least-32-bytes, role: admin}]
entities:
  - name: deal
    from: deal
    visible: org_id IN (SELECT org_id FROM member WHERE person_id = $actor.id)
queries:
  - name: deals
    entity: deal
    where: org_id = $org
    filter: [stage, owner_id, amount, due, title]
    sort: [stage, amount, due]
    order: id DESC
    page: {size: 50}
    guard: authenticated
  - name: total
    entity: deal
    where: org_id = $org
    filter: [stage, owner_id, amount, due, title]
    values: {deals: count(*), amount: sum(amount)}
    guard: authenticated
