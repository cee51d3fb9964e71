entities:
  - {name: task, from: tasks, visible: org = $actor.org, write: "TRUE", writable: [title, state, priority]}
  - {name: tag, from: tags, visible: "TRUE"}
queries:
  - name: tasks
    entity: task
    filter: [state, priority, title, tags.name]
    sort: [priority]
    order: id
    include:
      tags: {many: tag, by: task_id}
    guard: authenticated
  - {name: taskCount, entity: task, filter: [state], values: {total: count(*)}, guard: authenticated}
mutations:
  - name: addTask
    entity: task
    insert: {title: $title, state: open, priority: $priority, org: $actor.org}
    guard: authenticated
  - {name: renameTask, entity: task, update: {title: $title}, guard: authenticated}
