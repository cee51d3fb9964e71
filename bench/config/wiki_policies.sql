-- The access of wiki_recipe.yaml as policies. The functions read the tables as their owner, as the
-- subqueries of a rule do.
CREATE ROLE app_user;
GRANT SELECT ON members, pages, ancestors, comments, tasks, favourites, notifications TO app_user;
GRANT UPDATE (title) ON pages TO app_user;

CREATE FUNCTION me() RETURNS text STABLE LANGUAGE sql AS $$ SELECT current_setting('app.user_id') $$;
CREATE FUNCTION is_member(org text) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM members WHERE org_id = org AND user_id = me()) $$;
CREATE FUNCTION is_owner(org text) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM members WHERE org_id = org AND user_id = me() AND role = 'owner') $$;
CREATE FUNCTION in_team(org text, wanted text) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM teammates WHERE org_id = org AND team = wanted AND user_id = me()) $$;
CREATE FUNCTION is_shared(wanted text) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM shares WHERE page = wanted AND user_id = me())
    OR EXISTS (SELECT FROM team_shares t WHERE t.page = wanted AND in_team(t.org_id, t.team)) $$;
CREATE FUNCTION reads(wanted text) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM ancestors a WHERE a.page = wanted AND is_shared(a.ancestor)) $$;
CREATE FUNCTION edits(wanted text) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM ancestors a WHERE a.page = wanted AND (
    EXISTS (SELECT FROM shares s WHERE s.page = a.ancestor AND s.user_id = me() AND s.edit)
    OR EXISTS (SELECT FROM team_shares t WHERE t.page = a.ancestor AND in_team(t.org_id, t.team) AND t.edit))) $$;
CREATE FUNCTION is_removable(wanted text) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM pages p WHERE p.id = wanted AND (is_owner(p.org_id) OR edits(p.parent))) $$;

CREATE POLICY readers ON members FOR SELECT USING (is_member(org_id));
CREATE POLICY readers ON pages FOR SELECT USING (deleted_at IS NULL AND (is_owner(org_id) OR reads(parent) OR is_shared(id)));
CREATE POLICY editors ON pages FOR UPDATE USING (is_owner(org_id) OR edits(id));
CREATE POLICY readers ON ancestors FOR SELECT USING (EXISTS (SELECT FROM pages p WHERE p.id = page) OR is_removable(page));
CREATE POLICY readers ON comments FOR SELECT USING (EXISTS (SELECT FROM pages p WHERE p.id = page));
CREATE POLICY readers ON tasks FOR SELECT USING (EXISTS (SELECT FROM pages p WHERE p.id = page));
CREATE POLICY readers ON favourites FOR SELECT USING (user_id = me());
CREATE POLICY readers ON notifications FOR SELECT USING (user_id = me());

ALTER TABLE members ENABLE ROW LEVEL SECURITY;
ALTER TABLE pages ENABLE ROW LEVEL SECURITY;
ALTER TABLE ancestors ENABLE ROW LEVEL SECURITY;
ALTER TABLE comments ENABLE ROW LEVEL SECURITY;
ALTER TABLE tasks ENABLE ROW LEVEL SECURITY;
ALTER TABLE favourites ENABLE ROW LEVEL SECURITY;
ALTER TABLE notifications ENABLE ROW LEVEL SECURITY;
