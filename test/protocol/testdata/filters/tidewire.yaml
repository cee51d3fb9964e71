name: replay
database: ${DATABASE_URL}
log: {level: error}
auth:
  jwt: {secret_env: TIDEWIRE_JWT_SECRET}
backend_keys: [{name: backend, key_env: BACKEND_KEY}]
entities:
  - {name: issue, from: issues, visible: org = $actor.org, hide: [cost]}
  - {name: label, from: labels, visible: org = $actor.org}
queries:
  - name: issues
    entity: issue
    columns: [title, state, priority, assignee]
    filter: [state, priority, assignee, title, labels.id]
    sort: [priority, state]
    order: id
    include:
      labels: {many: label, through: "issue_labels (issue_id, label_id)", columns: [name]}
    guard: authenticated
  - {name: pages, entity: issue, columns: [state, priority], filter: [state], sort: [priority], order: id, page: {size: 2}, guard: authenticated}
  - {name: issueCount, entity: issue, filter: [state, priority], values: {total: count(*)}, guard: authenticated}
