addr: ${TRACKER_ADDR:-127.0.0.1:8080}
database: ${TRACKER_DATABASE:-sqlite:tracker.db}
auth: {jwt: {secret_env: JWT_SECRET}}
streams: {objects: memory}

channels:
  - {pattern: online, presence: true, guard: readonly}

rules:
  - {name: member, args: [project, user], where: $project IN (SELECT project_id FROM members WHERE user_id = $user)}
  - {name: owner, args: [project], where: $project IN (SELECT id FROM projects WHERE owner_id = $actor.id)}

entities:
  - {name: user, from: users, visible: "TRUE"}
  - {name: label, from: labels, visible: "TRUE"}
  - name: project
    from: projects
    visible: member(id, $actor.id)
    insert: owner_id = $actor.id
    writable: [name]
  - name: membership
    from: members
    visible: project_id IN VISIBLE project
    insert: owner(project_id)
    delete: owner(project_id) AND user_id <> $actor.id
  - name: issue
    from: issues
    visible: project_id IN VISIBLE project
    write: "TRUE"
    writable: [project_id, title, body, state, priority, assignee_id]
  - {name: tag, from: issue_labels, visible: issue_id IN VISIBLE issue, write: "TRUE"}
  - {name: comment, from: comments, visible: issue_id IN VISIBLE issue, writable: [issue_id, body]}
  - {name: visit, from: visits, visible: user_id = $actor.id, write: issue_id IN VISIBLE issue, writable: [issue_id, seen]}

queries:
  - {name: users, entity: user, guard: authenticated}
  - {name: labels, entity: label, guard: authenticated}
  - name: projects
    entity: project
    order: name
    include:
      members: {many: membership, by: project_id}
    guard: authenticated
  - name: issues
    entity: issue
    where: project_id = $project AND search(title, $search)
    input: [{name: search, optional: true}]
    filter: [state, priority, assignee_id, labels.id]
    sort: [created, priority, title, relevance]
    order: created DESC
    page: {size: 40, max: 320}
    include:
      assignee: {one: user, by: assignee_id}
      labels: &labels {many: label, through: 'issue_labels (issue_id, label_id)'}
      comments: {count: comment, by: issue_id}
      lastReply: {max: comment.created, by: issue_id, where: author_id <> $actor.id}
      visit: &visit {one: visit, by: issue_id, order: seen DESC}
    guard: authenticated
  - name: issue
    entity: issue
    where: id = $id
    include:
      labels: *labels
      comments: {many: comment, by: issue_id, order: created, include: {author: {one: user, by: author_id}}}
      visit: *visit
    guard: authenticated

mutations:
  - {name: createProject, entity: project, insert: {id: $id, name: $name, owner_id: $actor.id}, guard: authenticated}
  - {name: addMember, entity: membership, insert: {project_id: $project_id, user_id: $user_id}, guard: authenticated}
  - {name: removeMember, entity: membership, delete: true, guard: authenticated}
  - {name: createIssue, entity: issue, insert: {id: $id, project_id: $project, title: $title, created: $now.ms}, guard: authenticated}
  - name: editIssue
    entity: issue
    update: {title: $title, body: $body, state: $state, priority: $priority, assignee_id: $assignee}
    conflict: server-wins
    guard: authenticated
  - {name: addTag, entity: tag, insert: {issue_id: $issue_id, label_id: $label_id}, guard: authenticated}
  - {name: removeTag, entity: tag, delete: true, guard: authenticated}
  - {name: addComment, entity: comment, insert: {id: $id, issue_id: $issue, body: $body, author_id: $actor.id, created: $now.ms}, guard: authenticated}
  - {name: markRead, entity: visit, insert: {id: $id, issue_id: $issue, seen: $seen, user_id: $actor.id}, guard: authenticated}
