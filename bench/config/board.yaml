# The issue tracker. Measurements without rules replace the lines that start with "visible:".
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
  - {name: person, from: person, visible: "TRUE"}
  - {name: label, from: label, visible: "TRUE"}
queries:
  - name: board
    entity: issue
    where: project_id = $p
    order: id DESC
    limit: 50
    include:
      assignee: {one: person, by: assignee_id}
      creator: {one: person, by: creator_id}
      labels: {many: label, through: "issue_label (issue_id, label_id)"}
      comments: {count: comment, by: issue_id}
    guard: authenticated
