# The team chat: a rule on every table, and the five queries of one screen.
profiling: true # for the live heap
backend_keys: [{name: bench, key: bench-admin-key-of-at-least-32-bytes, role: admin}]
entities:
  - name: member
    from: member
    visible: workspace_id IN (SELECT workspace_id FROM member WHERE person_id = $actor.id)
  - name: person
    from: person
    visible: id IN (SELECT person_id FROM VISIBLE member)
  - name: channel
    from: channel
    visible: >-
      workspace_id IN (SELECT workspace_id FROM member WHERE person_id = $actor.id)
      AND (NOT private OR id IN (SELECT channel_id FROM joined WHERE person_id = $actor.id))
  - name: joined
    from: joined
    visible: person_id = $actor.id
  - name: message
    from: message
    visible: channel_id IN VISIBLE channel
  - name: reaction
    from: reaction
    visible: message_id IN VISIBLE message
  - name: mention
    from: mention
    visible: person_id = $actor.id
queries:
  - name: messages
    entity: message
    where: channel_id = $p
    order: id DESC
    limit: 50
    include:
      author: {one: person, by: author_id}
      reactions: {many: reaction, by: message_id, order: "person_id, emoji"}
    guard: authenticated
  - name: sidebar
    entity: channel
    where: id IN (SELECT channel_id FROM joined WHERE person_id = $actor.id)
    order: id
    include:
      last: {one: message, by: channel_id, order: id DESC}
    guard: authenticated
  - name: unread
    entity: joined
    order: channel_id
    include:
      unread: {count: message, by: {channel_id: channel_id}, where: id > parent.last_read}
    guard: authenticated
  - name: inbox
    entity: mention
    order: message_id DESC
    limit: 20
    include:
      message:
        one: message
        by: message_id
        include: {author: {one: person, by: author_id}}
    guard: authenticated
  - name: people
    entity: member
    where: workspace_id = $p
    order: person_id
    include:
      person: {one: person, by: person_id}
    guard: authenticated
