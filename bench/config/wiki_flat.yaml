# Every member sees every page of the wiki, and shares have no effect.
entities:
  - {name: org, from: orgs, visible: id IN (SELECT org_id FROM members WHERE user_id = $actor.id)}
  - {name: member, from: members, visible: org_id IN VISIBLE org}
  - name: page
    from: pages
    visible: deleted_at IS NULL AND org_id IN VISIBLE org
    update: org_id IN (SELECT org_id FROM members WHERE user_id = $actor.id AND role IN ('editor', 'owner'))
  - {name: ancestry, from: ancestors, visible: page IN VISIBLE page}
  - {name: comment, from: comments, visible: page IN VISIBLE page}
  - {name: task, from: tasks, visible: page IN VISIBLE page}
  - {name: favourite, from: favourites, visible: user_id = $actor.id}
  - {name: notification, from: notifications, visible: user_id = $actor.id}
