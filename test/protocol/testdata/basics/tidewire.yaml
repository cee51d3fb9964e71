name: replay
build: b2
database: ${DATABASE_URL}
allowed_origins: [https://app.example.com]
log: {level: error}
auth:
  anonymous: true
  jwt: {secret_env: TIDEWIRE_JWT_SECRET}
backend_keys: [{name: backend, key_env: BACKEND_KEY}]
channels:
  - {pattern: "chat.{room}", guard: authenticated, write: true, presence: true, history: {size: 3, ttl: 24h}}
  - {pattern: "org.{org}", guard: string(actor.claims.org) == params.org, write: true}
  - {pattern: news, guard: readonly}
rules:
  - {name: member, args: [project], where: $project IN (SELECT project_id FROM members WHERE user_id = $actor.id)}
entities:
  - {name: project, from: projects, visible: member(id)}
  - {name: task, from: tasks, visible: project_id IN VISIBLE project, hide: [note]}
  - {name: comment, from: comments, visible: task_id IN VISIBLE task}
  - {name: user, from: users, columns: [name]}
  - {name: label, from: labels}
  - {name: card, from: cards, visible: org = $actor.org, hide: [secret], writable: [title, lane], write: NOT locked}
  - {name: sample, from: samples}
queries:
  - {name: cards, entity: card, order: id, guard: public}
  - {name: lane, entity: card, where: lane = $lane, order: id DESC, limit: 2, guard: authenticated}
  - {name: tasks, entity: task, where: project_id = $project, order: points DESC, guard: public}
  - {name: projects, entity: project, order: id, guard: public}
  - name: search
    entity: task
    where: contains(title, $q) AND lane IN $lanes AND ($assignee IS NULL OR assignee_id = $assignee)
    order: id
    columns: [title]
    input: [{name: lanes, type: text, list: true, max: 3}, {name: assignee, optional: true}]
    guard: public
  - {name: samples, entity: sample, order: id, guard: public}
  - {name: closed, entity: card, guard: actor.id == "nobody"}
  - name: board
    entity: task
    order: id
    limit: 3
    include:
      assignee: {one: user, by: assignee_id}
      labels: {many: label, through: "task_labels (task_id, label_id)", order: id}
      comments: {count: comment, by: task_id}
      latest: {many: comment, by: task_id, order: id DESC, limit: 2, include: {author: {one: user, by: author_id}}}
    guard: public
  - name: sidebar
    entity: project
    order: id
    include:
      points: {sum: task.points, by: project_id}
      smallest: {min: task.points, by: project_id}
      largest: {max: task.points, by: project_id}
      open: {count: task, by: project_id, where: "lane = 'todo'"}
    guard: public
  - {name: feed, entity: task, columns: [title, points], orders: {new: id DESC, top: points DESC}, page: {size: 2, max: 4}, guard: public}
  - {name: total, entity: task, where: project_id = $project, values: {tasks: count(*), points: sum(points)}, guard: public}
  - {name: load, entity: task, group: lane, values: {tasks: count(*), largest: max(points)}, order: largest DESC, guard: public}
  - name: leaders
    sql: SELECT u.id, u.name, sum(t.points) AS points FROM users u JOIN tasks t ON t.assignee_id = u.id GROUP BY u.id, u.name ORDER BY points DESC, u.id
    key: id
    guard: public
mutations:
  - {name: addCard, entity: card, insert: {id: $id, title: $title, org: $actor.org}, guard: authenticated}
  - {name: changeCard, aliases: [editCard], entity: card, update: {title: $title, lane: $lane}, guard: authenticated}
  - {name: renameCard, entity: card, update: {title: $title}, conflict: server-wins, guard: authenticated}
  - {name: deleteCard, entity: card, delete: true, guard: authenticated}
  - name: like
    sql: ["UPDATE cards SET likes = likes + 1 WHERE id = $id AND org = $actor.org RETURNING id, likes"]
    unfiltered: true
    guard: authenticated
