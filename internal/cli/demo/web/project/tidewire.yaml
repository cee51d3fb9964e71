entities:
  - name: project
    from: projects
    visible: id IN (SELECT project_id FROM members WHERE user_id = $actor.id)
  - {name: member, from: members, visible: project_id IN VISIBLE project}
  - name: task
    from: tasks
    visible: project_id IN VISIBLE project
    write: lane <> 'done' OR project_id IN (SELECT project_id FROM members
      WHERE user_id = $actor.id AND role = 'owner')
    writable: [project_id, title, lane]
queries:
  - {name: projects, entity: project, guard: authenticated}
  - {name: members, entity: member, guard: authenticated}
  - {name: tasks, entity: task, guard: authenticated}
  - {name: lanes, entity: task, group: lane, values: {count: count(*)},
     guard: authenticated}
mutations:
  - {name: addTask, entity: task, guard: authenticated,
     insert: {project_id: $project_id, title: $title, lane: $lane}}
  - {name: moveTask, entity: task, update: {lane: $lane}, guard: authenticated}
channels:
  - {pattern: 'chat.{id}', row: {entity: project, write: 'TRUE'},
     presence: true, history: {size: 50, ttl: 168h}, guard: authenticated}
documents:
  - {pattern: 'note.{id}', row: {entity: project, write: 'TRUE'},
     updates: note_updates, max_bytes: 65536, guard: authenticated}
durable_streams:
  - {pattern: 'reply.{id}.{run}', row: {entity: project}, guard: authenticated}
