-- Roles belong to the whole server, so they may exist already. Tidewire's role bypasses the
-- policies, and is no member of the client role.
DO $$ BEGIN CREATE ROLE authenticated; EXCEPTION WHEN duplicate_object THEN NULL; END $$;
DO $$ BEGIN CREATE ROLE replay_outsider LOGIN REPLICATION BYPASSRLS; EXCEPTION WHEN duplicate_object THEN NULL; END $$;
DO $$ BEGIN EXECUTE format('ALTER DATABASE %I OWNER TO replay_outsider', current_database()); END $$;
GRANT CREATE ON SCHEMA public TO replay_outsider;
SET ROLE replay_outsider;

CREATE SCHEMA auth;
GRANT USAGE ON SCHEMA auth TO authenticated;
CREATE FUNCTION auth.jwt() RETURNS jsonb STABLE LANGUAGE sql AS $$
  SELECT nullif(current_setting('request.jwt.claims', true), '')::jsonb $$;

-- A default and a trigger read the caller. Only an insert without owner, and an update of
-- pinned, use them.
CREATE TABLE notes (id int PRIMARY KEY, owner text DEFAULT auth.jwt() ->> 'sub', body text, pinned boolean DEFAULT false);
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON notes TO authenticated USING (owner = auth.jwt() ->> 'sub');
GRANT SELECT, INSERT, UPDATE, DELETE ON notes TO authenticated;
CREATE FUNCTION protect() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  IF current_user = 'authenticated' THEN RAISE 'ask an administrator'; END IF;
  RETURN NEW; END $$;
CREATE TRIGGER protect BEFORE UPDATE OF pinned ON notes FOR EACH ROW EXECUTE FUNCTION protect();
CREATE TRIGGER retired BEFORE INSERT OR DELETE ON notes FOR EACH ROW EXECUTE FUNCTION protect();
ALTER TABLE notes DISABLE TRIGGER retired;

CREATE TABLE posts (id int PRIMARY KEY, day date NOT NULL);
INSERT INTO posts VALUES (1, '2000-01-01'), (2, '9000-01-01');
