# The rules of the recipes "Roles" and "Nested pages", with shares for the teams of "Groups".
rules:
  - name: hasRole
    args: [org, role]
    where: $org IN (SELECT org_id FROM members WHERE user_id = $actor.id AND role IN ($role, 'owner'))
  - name: inTeam
    args: [org, team]
    where: EXISTS (SELECT 1 FROM teammates m WHERE m.org_id = $org AND m.team = $team AND m.user_id = $actor.id)
  - name: reads
    args: [page]
    where: >-
      EXISTS (SELECT 1 FROM ancestors a WHERE a.page = $page AND (
        EXISTS (SELECT 1 FROM shares s WHERE s.page = a.ancestor AND user_id = $actor.id)
        OR EXISTS (SELECT 1 FROM team_shares t WHERE t.page = a.ancestor AND inTeam(t.org_id, t.team))))
  - name: edits
    args: [page]
    where: >-
      EXISTS (SELECT 1 FROM ancestors a WHERE a.page = $page AND (
        EXISTS (SELECT 1 FROM shares s WHERE s.page = a.ancestor AND user_id = $actor.id AND edit)
        OR EXISTS (SELECT 1 FROM team_shares t WHERE t.page = a.ancestor AND inTeam(t.org_id, t.team) AND edit)))
entities:
  - {name: org, from: orgs, visible: id IN (SELECT org_id FROM members WHERE user_id = $actor.id)}
  - {name: member, from: members, visible: org_id IN VISIBLE org}
  - name: page
    from: pages
    visible: >-
      deleted_at IS NULL AND (hasRole(org_id, 'owner') OR reads(parent)
      OR id IN (SELECT page FROM shares WHERE user_id = $actor.id)
      OR id IN (SELECT page FROM team_shares t WHERE inTeam(t.org_id, t.team)))
    update: hasRole(org_id, 'owner') OR edits(id)
    writable: [title]
  - {name: removable, from: pages, visible: "hasRole(org_id, 'owner') OR edits(parent)"}
  - {name: ancestry, from: ancestors, visible: page IN VISIBLE page OR page IN VISIBLE removable}
  - {name: comment, from: comments, visible: page IN VISIBLE page}
  - {name: task, from: tasks, visible: page IN VISIBLE page}
  - {name: favourite, from: favourites, visible: user_id = $actor.id}
  - {name: notification, from: notifications, visible: user_id = $actor.id}
