CREATE TABLE teams (id integer PRIMARY KEY, boss text);
CREATE TABLE people (
  id integer PRIMARY KEY, name text, org integer DEFAULT 1, team integer DEFAULT 1, owner text DEFAULT 'ann',
  salary integer DEFAULT 7001, phone text DEFAULT '555', grade integer DEFAULT 3, review text DEFAULT 'good',
  todo text DEFAULT 'call', done integer DEFAULT 0, token text DEFAULT 'secret');
INSERT INTO teams VALUES (1, 'ann'), (2, 'bob');
INSERT INTO people (id) VALUES (1), (2), (3), (4);

-- Roles belong to the whole server, so they may exist already.
DO $$ BEGIN CREATE ROLE replay_staff; EXCEPTION WHEN duplicate_object THEN NULL; END $$;
GRANT ALL ON teams, people TO replay_staff;
ALTER TABLE people ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON people USING (org = nullif(current_setting('app.org', true), '')::int);
