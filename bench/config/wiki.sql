-- The wiki. The benchmark replaces {pages} and {people} by their numbers in each organization.

-- These tables are those of the recipes "Roles", "Groups" and "Nested pages". Pages also have the
-- order of their creation, and can be shared with teams.
CREATE TABLE orgs (id text PRIMARY KEY, name text NOT NULL);
CREATE TABLE members (
  org_id text NOT NULL REFERENCES orgs,
  user_id text NOT NULL,
  role text NOT NULL CHECK (role IN ('owner', 'editor', 'viewer')),
  email text,
  PRIMARY KEY (org_id, user_id));
CREATE TABLE teammates (
  org_id text NOT NULL,
  team text NOT NULL,
  user_id text NOT NULL,
  PRIMARY KEY (user_id, org_id, team),
  FOREIGN KEY (org_id, user_id) REFERENCES members ON DELETE CASCADE);
CREATE TABLE pages (
  id text PRIMARY KEY,
  org_id text NOT NULL REFERENCES orgs,
  parent text,
  title text NOT NULL DEFAULT '',
  seq integer NOT NULL,
  deleted_at timestamptz,
  UNIQUE (org_id, id),
  FOREIGN KEY (org_id, parent) REFERENCES pages (org_id, id));
CREATE TABLE shares (
  org_id text NOT NULL,
  page text NOT NULL,
  user_id text NOT NULL,
  edit boolean NOT NULL DEFAULT false,
  PRIMARY KEY (user_id, page),
  FOREIGN KEY (org_id, page) REFERENCES pages (org_id, id) ON DELETE CASCADE,
  FOREIGN KEY (org_id, user_id) REFERENCES members ON DELETE CASCADE);
CREATE TABLE team_shares (
  org_id text NOT NULL,
  page text NOT NULL,
  team text NOT NULL,
  edit boolean NOT NULL DEFAULT false,
  PRIMARY KEY (org_id, team, page),
  FOREIGN KEY (org_id, page) REFERENCES pages (org_id, id) ON DELETE CASCADE);
CREATE TABLE ancestors (
  page text NOT NULL REFERENCES pages ON DELETE CASCADE,
  ancestor text NOT NULL REFERENCES pages ON DELETE CASCADE,
  PRIMARY KEY (ancestor, page));

CREATE TABLE page_updates (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  page text NOT NULL REFERENCES pages ON DELETE CASCADE,
  data bytea NOT NULL);
CREATE TABLE comments (
  id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  page text NOT NULL REFERENCES pages ON DELETE CASCADE,
  user_id text NOT NULL,
  body text NOT NULL);
CREATE TABLE tasks (
  id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  org_id text NOT NULL REFERENCES orgs,
  page text NOT NULL REFERENCES pages ON DELETE CASCADE,
  status text NOT NULL);
CREATE TABLE favourites (
  user_id text NOT NULL,
  page text NOT NULL REFERENCES pages ON DELETE CASCADE,
  PRIMARY KEY (user_id, page));
CREATE TABLE notifications (
  id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  user_id text NOT NULL,
  page text NOT NULL REFERENCES pages ON DELETE CASCADE,
  body text NOT NULL);

-- The two organizations are alike. The ids of pages and people are numbers, which have the prefix
-- "x" in the other one.
CREATE TEMPORARY VIEW tenant (org, x) AS VALUES ('acme', ''), ('other', 'x');
CREATE TEMPORARY VIEW person AS SELECT *, x || u AS user_id FROM tenant, generate_series(0, {people} - 1) u;
INSERT INTO orgs SELECT org, org FROM tenant;

-- One person in 100 is an owner. Each is in the team "all", and in three of twelve others.
INSERT INTO members SELECT org, user_id, CASE u % 100 WHEN 0 THEN 'owner' ELSE 'editor' END, user_id || '@example.com' FROM person;
INSERT INTO teammates SELECT org, 'all', user_id FROM person;
INSERT INTO teammates SELECT org, 'team' || (u + k * (1 + u / 12 % 5)) % 12, user_id FROM person, generate_series(0, 2) k;

-- Page n is the kth of the tree whose root is page n % 20. A page has up to six children, and one
-- leaf in 50 is in the trash.
INSERT INTO pages SELECT x || n, org, CASE WHEN k > 0 THEN x || ((k - 1) / 6 * 20 + n % 20) END,
    'Notes on topic' || lpad(((k + n % 20 * 7) % 40)::text, 2, '0') || repeat(' and more', n % 3), n,
    CASE WHEN n > {pages} / 5 AND (k + n % 20) % 50 = 0 THEN now() END
  FROM generate_series(0, {pages} - 1) n, LATERAL (SELECT n / 20 AS k) place, tenant;
INSERT INTO ancestors
WITH RECURSIVE above (page, ancestor) AS (
  SELECT id, id FROM pages
  UNION SELECT above.page, p.parent FROM above JOIN pages p ON p.id = above.ancestor WHERE p.parent IS NOT NULL)
SELECT page, ancestor FROM above;

-- Each team edits one tree. All read the other eight, and edit four of them. With three shares of
-- their own, a person sees about 55 % of the pages.
INSERT INTO team_shares SELECT org, x || n, CASE WHEN n < 12 THEN 'team' || n ELSE 'all' END, n < 16 FROM tenant, generate_series(0, 19) n;
INSERT INTO shares SELECT org, x || (140 + (u * 37 + k * 211) % ({pages} - 140)), user_id, k = 0 FROM person, generate_series(0, 2) k
  ON CONFLICT DO NOTHING;

-- A page has three comments and three tasks. The benchmark adds its document later.
INSERT INTO comments (page, user_id, body)
  SELECT x || n, x || (n + k) % {people}, rpad('Comment ' || k, 100, ' and so on') FROM generate_series(0, 2) k, generate_series(0, {pages} - 1) n, tenant;
INSERT INTO tasks (org_id, page, status)
  SELECT org_id, id, (ARRAY['open', 'started', 'blocked', 'done'])[1 + (seq / 20 + k) % 4] FROM generate_series(0, 2) k, pages;

-- A person has five favourites and 25 notifications, some about pages that they cannot see.
INSERT INTO favourites SELECT user_id, x || (u * 13 + k * 101) % {pages} FROM person, generate_series(0, 4) k ON CONFLICT DO NOTHING;
INSERT INTO notifications (user_id, page, body)
  SELECT user_id, x || (u * 17 + k * 73) % {pages}, 'You were mentioned' FROM generate_series(0, 24) k, person;
DROP VIEW person, tenant;

CREATE INDEX ON members (user_id);
CREATE INDEX ON pages (parent);
CREATE INDEX ON pages (org_id, seq, id);
CREATE INDEX ON pages USING gin (to_tsvector('simple', regexp_replace(title, '[-+./:<>@&~]', ' ', 'g')));
CREATE INDEX ON shares (page);
CREATE INDEX ON team_shares (page);
CREATE INDEX ON ancestors (page);
CREATE INDEX ON page_updates (page);
CREATE INDEX ON comments (page, id);
CREATE INDEX ON tasks (org_id);
CREATE INDEX ON tasks (page);
CREATE INDEX ON notifications (user_id, id);

-- These are the triggers of the recipe "Nested pages".
CREATE FUNCTION keep_ancestors() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  -- A tree has one writer at a time. A lock alone would not do under REPEATABLE READ.
  UPDATE orgs SET name = name WHERE id = NEW.org_id;
  IF NEW.parent = NEW.id OR EXISTS (SELECT FROM ancestors WHERE page = NEW.parent AND ancestor = NEW.id) THEN
    RAISE 'a page cannot be inside itself';
  END IF;
  IF NEW.parent IS NOT NULL AND NOT EXISTS (SELECT FROM ancestors WHERE page = NEW.parent) THEN
    RAISE 'insert a parent before its children';
  END IF;
  IF TG_OP = 'INSERT' THEN
    INSERT INTO ancestors VALUES (NEW.id, NEW.id);
  ELSE
    DELETE FROM ancestors
    WHERE page IN (SELECT page FROM ancestors WHERE ancestor = NEW.id)
      AND ancestor IN (SELECT ancestor FROM ancestors WHERE page = NEW.id AND ancestor <> NEW.id
                       EXCEPT SELECT ancestor FROM ancestors WHERE page = NEW.parent);
  END IF;
  INSERT INTO ancestors
  SELECT below.page, above.ancestor FROM ancestors below, ancestors above
  WHERE below.ancestor = NEW.id AND above.page = NEW.parent
  ON CONFLICT DO NOTHING;
  RETURN NULL;
END $$;
CREATE TRIGGER page_added AFTER INSERT ON pages FOR EACH ROW EXECUTE FUNCTION keep_ancestors();
CREATE TRIGGER page_moved AFTER UPDATE OF parent ON pages FOR EACH ROW
  WHEN (OLD.parent IS DISTINCT FROM NEW.parent) EXECUTE FUNCTION keep_ancestors();
