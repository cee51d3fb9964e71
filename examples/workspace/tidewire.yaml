database: ${DATABASE_URL}
allowed_origins: ${SITE_URL}
auth: # Members have a cookie. The guest of a share link has a token, with a link and no email.
  jwt: {secret_env: GUEST_SECRET}
  optional_claims: [link, email]
backend_keys: [{name: next, key_env: TIDEWIRE_KEY}]
streams: {objects: "sqlite:.data/replies.db"}
app:
  url: ${SITE_URL}/tidewire
  secret_env: APP_SECRET
  timeout: 30s # next dev compiles a route at its first request
  ask: connect
  webhooks: [connected, disconnected]

entities:
  # This is the one membership rule. Better Auth writes the table members.
  - name: workspace
    from: organizations
    visible: id IN (SELECT organization_id FROM members WHERE user_id = $actor.id)
    columns: [name]
  # Members write in a conversation. A guest reads it while their link lasts.
  - name: conversation
    from: conversations
    visible: >-
      organization_id IN VISIBLE workspace OR
      id IN (SELECT conversation_id FROM links WHERE id = $actor.link AND expires_at > $now)
    write: organization_id IN VISIBLE workspace
    writable: [organization_id, title]
  - name: message
    from: messages
    visible: chat IN VISIBLE conversation
    write: chat IN WRITABLE conversation
    writable: [chat, body]
  - {name: version, from: note_versions, visible: conversation_id IN WRITABLE conversation, hide: [data]}
  # Any member sees and revokes a link. Only its creator gets its secret, so that nobody who is
  # removed can go on reading through a colleague's link.
  - name: link
    from: links
    visible: conversation_id IN WRITABLE conversation AND expires_at > $now
    hide: [secret]
    insert: >- # the membership is the user's own, in the conversation's workspace
      expires_at > $now AND conversation_id IN (SELECT id FROM conversations WHERE organization_id IN
      (SELECT organization_id FROM members WHERE id = links.member_id AND user_id = $actor.id))
    delete: "TRUE"
    writable: [conversation_id, member_id, expires_at]
  - name: ownLink
    from: links
    visible: member_id IN (SELECT id FROM members WHERE user_id = $actor.id)
    columns: [secret]
  - name: marker
    from: markers
    visible: user_id = $actor.id
    write: conversation_id IN WRITABLE conversation
    writable: [seen]
  - name: author # guests see names, but no addresses
    from: users
    visible: >-
      id IN (SELECT user_id FROM members WHERE organization_id IN VISIBLE workspace OR
      organization_id IN (SELECT c.organization_id FROM links l JOIN conversations c
      ON c.id = l.conversation_id WHERE l.id = $actor.link AND l.expires_at > $now))
    columns: [name]
  - name: member
    from: members
    visible: organization_id IN VISIBLE workspace
  - name: user
    from: users
    visible: id IN (SELECT user_id FROM VISIBLE member)
    columns: [name, email]
  - name: visit
    from: visits
    visible: user_id IN VISIBLE user
    columns: [online, at]
  - name: invitation
    from: invitations
    visible: >- # Better Auth leaves an expired invitation pending
      status = 'pending' AND expires_at > $now AND
      (email = $actor.email OR organization_id IN VISIBLE workspace)
    columns: [email, organization_id]
  - name: invitingWorkspace # those who are invited may see its name, and nothing in it
    from: organizations
    visible: id IN (SELECT organization_id FROM VISIBLE invitation)
    columns: [name]

queries:
  - name: workspaces
    entity: workspace
    order: name
    include:
      conversations:
        many: conversation
        by: organization_id
        order: id DESC
        limit: 50
        include: &unread
          unread:
            count: message
            by: chat
            where: >-
              author <> $actor.id AND NOT EXISTS (SELECT 1 FROM markers m WHERE m.user_id = $actor.id
              AND m.conversation_id = messages.chat AND m.seen >= messages.created_at)
    guard: authenticated
  - name: allConversations
    entity: conversation
    where: organization_id = $workspace
    order: id DESC
    page: {size: 100}
    include: *unread
    guard: authenticated
  - {name: conversation, entity: conversation, where: id = $id, guard: authenticated}
  - name: messages
    entity: message
    where: chat = $conversation
    order: created_at DESC
    page: {size: 50}
    include:
      user: {one: author, by: author}
    guard: authenticated
  - {name: versions, entity: version, where: conversation_id = $conversation, order: id DESC, limit: 20, guard: authenticated}
  - name: links
    entity: link
    where: conversation_id = $conversation
    order: expires_at
    include:
      own: {one: ownLink, by: {id: id}}
    guard: authenticated
  - {name: membership, entity: member, where: organization_id = $workspace AND user_id = $actor.id, guard: authenticated}
  - {name: shared, entity: conversation, limit: 1, guard: authenticated} # all that a guest sees
  - name: people
    entity: member
    where: organization_id = $workspace
    order: created_at
    include:
      user: {one: user, by: user_id}
      visit: {one: visit, by: {user_id: user_id}}
    guard: authenticated
  - {name: invited, entity: invitation, where: organization_id = $workspace, order: email, guard: authenticated}
  - name: myInvitations
    entity: invitation
    where: email = $actor.email
    include:
      workspace: {one: invitingWorkspace, by: organization_id}
    guard: authenticated

mutations:
  - name: startConversation
    entity: conversation
    insert: {id: $id, organization_id: $workspace, title: $title}
    guard: authenticated
  - name: sendMessage
    entity: message
    insert: {id: $id, chat: $conversation, body: $body, author: $actor.id}
    guard: authenticated
  - name: markRead
    entity: marker
    upsert: {conversation_id: $conversation, user_id: $actor.id, seen: $seen}
    guard: authenticated
  - name: share
    entity: link
    insert: {id: $id, secret: $new.uuid, conversation_id: $conversation, member_id: $member, expires_at: $until}
    guard: authenticated
  - {name: revoke, entity: link, delete: true, guard: authenticated}

# Who sees a conversation also sees who is in it, its replies and its note.
channels:
  - pattern: conversation.{id}
    guard: authenticated
    row: {entity: conversation}
    presence: true
    presence_data: {name: $actor.name}
durable_streams:
  - pattern: reply.{id}.{run}
    guard: authenticated
    row: {entity: conversation}
documents:
  - pattern: note.{id}
    guard: authenticated
    row: {entity: conversation, write: id IN WRITABLE conversation}
    updates: note_updates
    seed: app
    min_editor_version: 1
