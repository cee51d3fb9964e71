CREATE FUNCTION me() RETURNS text LANGUAGE sql STABLE AS $$ SELECT current_setting('app.user_id', true) $$;
CREATE FUNCTION my_orgs() RETURNS SETOF int LANGUAGE sql STABLE SECURITY DEFINER AS $$ SELECT org_id FROM members WHERE user_id = me() $$;
-- This caches its answer in a setting, which must not outlast a step.
CREATE FUNCTION owns(org int) RETURNS boolean LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
  IF coalesce(current_setting('app.owned', true), '') = '' THEN
    PERFORM set_config('app.owned', ARRAY(SELECT org_id FROM members WHERE user_id = me() AND role = 'owner')::text, true);
  END IF;
  RETURN org = ANY (current_setting('app.owned')::int[]); END $$;

GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO app_user;
DO $$ DECLARE t text; BEGIN
  FOREACH t IN ARRAY '{orgs,members,tickets,items,markers,tags}'::text[] LOOP EXECUTE format('ALTER TABLE %I ENABLE ROW LEVEL SECURITY', t); END LOOP;
END $$;
CREATE POLICY reads ON orgs FOR SELECT USING (id IN (SELECT my_orgs()));
CREATE POLICY inserts ON orgs FOR INSERT WITH CHECK (true);
CREATE POLICY reads ON members FOR SELECT USING (org_id IN (SELECT my_orgs()));
CREATE POLICY inserts ON members FOR INSERT WITH CHECK (owns(org_id) OR user_id = me() AND org_id > 2);
CREATE POLICY updates ON members FOR UPDATE USING (user_id = me() OR owns(org_id));
CREATE POLICY deletes ON members FOR DELETE USING (user_id = me() OR owns(org_id));
CREATE POLICY reads ON tickets FOR SELECT USING (org_id IN (SELECT my_orgs()));
CREATE POLICY inserts ON tickets FOR INSERT WITH CHECK (org_id IN (SELECT my_orgs()));
CREATE POLICY updates ON tickets FOR UPDATE USING (locked = 0) WITH CHECK (coalesce(votes, 0) < 100);
CREATE POLICY deletes ON tickets FOR DELETE USING (owns(org_id));
CREATE POLICY rows ON items USING (ticket_id IN (SELECT id FROM tickets));
CREATE POLICY few ON items AS RESTRICTIVE FOR INSERT WITH CHECK (ticket_id IN (SELECT id FROM tickets WHERE items < 200));
CREATE POLICY rows ON markers USING (user_id = me()) WITH CHECK (user_id = me() AND seen < 90);
CREATE POLICY rows ON tags USING (true) WITH CHECK (main = 0 OR name <> 'c');
