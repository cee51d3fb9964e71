-- Roles belong to the whole server, so they may exist already.
DO $$ BEGIN CREATE ROLE replay_user; CREATE ROLE replay_guest; EXCEPTION WHEN duplicate_object THEN NULL; END $$;

-- The policies of notes can be translated.
CREATE TABLE notes (
  id int PRIMARY KEY, org int NOT NULL, author text NOT NULL DEFAULT current_setting('app.user_id'),
  title text NOT NULL, secret text DEFAULT 'hidden');
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
CREATE POLICY read ON notes FOR SELECT TO replay_user USING (org = nullif(current_setting('app.org', true), '')::int);
CREATE POLICY write ON notes TO replay_user
  USING (author = current_setting('app.user_id'))
  WITH CHECK (author = current_setting('app.user_id') AND org = nullif(current_setting('app.org', true), '')::int);
GRANT SELECT (id, org, author, title), INSERT, UPDATE, DELETE ON notes TO replay_user;
INSERT INTO notes VALUES (1, 1, 'ann', 'Nets'), (2, 1, 'bob', 'Hull'), (3, 2, 'eve', 'Fish');

-- PostgreSQL evaluates the policy of reports, because its function has a loop.
CREATE TABLE reports (id int PRIMARY KEY, readers text[] NOT NULL);
CREATE FUNCTION may_read(readers text[]) RETURNS boolean STABLE LANGUAGE plpgsql AS $$
DECLARE reader text;
BEGIN
  FOREACH reader IN ARRAY readers LOOP
    IF reader = current_setting('app.user_id') THEN RETURN true; END IF;
  END LOOP;
  RETURN false;
END $$;
ALTER TABLE reports ENABLE ROW LEVEL SECURITY;
CREATE POLICY read ON reports FOR SELECT TO replay_user USING (may_read(readers));
GRANT SELECT ON reports TO replay_user;
INSERT INTO reports VALUES (1, '{ann,bob}'), (2, '{eve}');
