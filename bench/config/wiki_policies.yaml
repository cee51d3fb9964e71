# The policies of wiki_policies.sql decide. Tidewire translates all of them.
postgres:
  row_security: {role: app_user, settings: {app.user_id: sub}}
entities:
  - {name: member, from: members, row_security: true}
  - {name: page, from: pages, row_security: true}
  - {name: ancestry, from: ancestors, row_security: true}
  - {name: comment, from: comments, row_security: true}
  - {name: task, from: tasks, row_security: true}
  - {name: favourite, from: favourites, row_security: true}
  - {name: notification, from: notifications, row_security: true}
