# The wiki's queries and documents. One of the files wiki_*.yaml adds the entities.
profiling: true # for the live heap
backend_keys: [{name: bench, key: bench-admin-key-of-at-least-32-bytes, role: admin}]
documents:
  - pattern: page.{id}
    guard: authenticated
    row: {entity: page, write: id IN WRITABLE page, never_reused: true}
    updates: page_updates
queries:
  # These four follow the open page.
  - {name: page, entity: page, where: id = $id, guard: authenticated}
  - {name: children, entity: page, where: parent = $id, order: id, guard: authenticated}
  - name: breadcrumbs
    entity: page
    where: id IN (SELECT ancestor FROM VISIBLE ancestry WHERE page = $id)
    order: seq
    guard: authenticated
  - {name: comments, entity: comment, where: page = $id, order: id DESC, limit: 50, guard: authenticated}
  # These five stay.
  - {name: roots, entity: page, where: org_id = $org AND parent IS NULL, order: id, guard: authenticated}
  - {name: newest, entity: page, where: org_id = $org, order: seq DESC, limit: 20, guard: authenticated}
  - name: favourites
    entity: favourite
    order: page
    include: {target: {one: page, by: page}}
    guard: authenticated
  - {name: members, entity: member, where: org_id = $org, order: user_id, guard: authenticated}
  - name: notifications
    entity: notification
    order: id DESC
    limit: 20
    include: {target: {one: page, by: page}}
    guard: authenticated
  # These two are open only while they are measured.
  - name: search
    entity: page
    where: org_id = $org AND search(title, $text)
    order: relevance DESC, id DESC
    limit: 20
    guard: authenticated
  - name: dashboard
    entity: task
    where: org_id = $org
    group: status
    values: {tasks: count(*)}
    order: status
    guard: authenticated
