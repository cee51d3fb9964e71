-- The tables, functions and triggers of the oracle test, which generates the policies and grants.
CREATE TABLE members (id int PRIMARY KEY, team int NOT NULL, who uuid, rank int NOT NULL, seen int);
CREATE TABLE teams (id int PRIMARY KEY, parent int);
CREATE TABLE tasks (
  id int PRIMARY KEY, team int, owner uuid DEFAULT auth.uid(), status text COLLATE "C" NOT NULL DEFAULT 'open',
  points int CHECK (points < 9), memo text, editor text DEFAULT auth.jwt() ->> 'plan');
CREATE TABLE notes (LIKE tasks INCLUDING ALL, task_id int);
CREATE TABLE audit (entry text);
CREATE VIEW leads AS SELECT m.team, m.who FROM members m WHERE m.rank > 1;
INSERT INTO teams VALUES (1, NULL), (2, 1), (3, 2), (4, NULL);

-- Clients can call these through policies, but cannot name them.
CREATE SCHEMA private;
CREATE FUNCTION private.is_member(wanted int) RETURNS boolean STABLE SECURITY DEFINER SET search_path = '' LANGUAGE sql AS $$
  SELECT EXISTS (SELECT 1 FROM public.members WHERE team = wanted AND who = auth.uid()) $$;
CREATE FUNCTION my_teams() RETURNS SETOF int STABLE SECURITY DEFINER LANGUAGE sql AS 'SELECT team FROM members WHERE who = auth.uid()';
CREATE FUNCTION has_rank(wanted int, least_rank int DEFAULT 1) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT EXISTS (SELECT 1 FROM members m WHERE m.team = wanted AND m.who = auth.uid() AND m.rank >= least_rank) $$;
CREATE FUNCTION counted(wanted int) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
  DECLARE n int;
  BEGIN
    SELECT count(*) INTO n FROM members WHERE team = wanted AND who = auth.uid();
    IF n > 1 THEN RETURN true; END IF;
    IF auth.jwt() ->> 'plan' = 'pro' THEN RETURN n > 0; END IF;
    RETURN false;
  END $$;
CREATE FUNCTION inherited(wanted int) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
  BEGIN
    IF wanted IS NULL THEN RETURN false; END IF;
    RETURN private.is_member(wanted) OR inherited((SELECT parent FROM teams WHERE id = wanted));
  END $$;
CREATE FUNCTION whole_row(wanted int) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM members m WHERE m.team = wanted AND (to_jsonb(m) ->> 'seen')::int > 1) $$;
-- No name leads to the table behind an operator.
CREATE FUNCTION is_root(a int, b int) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM teams WHERE id = a AND parent IS NULL) $$;
CREATE OPERATOR ~>~> (FUNCTION = is_root, LEFTARG = int, RIGHTARG = int);

CREATE FUNCTION protect() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    IF current_user = 'authenticated' AND OLD.status = 'locked' AND NEW.points IS DISTINCT FROM OLD.points THEN
      RAISE 'the points are locked';
    END IF;
    NEW.editor := concat(current_user, ' ', auth.uid());
    RETURN NEW;
  END $$;
CREATE TRIGGER protect BEFORE UPDATE ON tasks FOR EACH ROW EXECUTE FUNCTION protect();
CREATE FUNCTION log_write() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    IF current_user IN ('anon', 'authenticated', 'viewer') THEN
      INSERT INTO audit VALUES (concat_ws(' ', TG_OP, current_user, auth.uid()));
    END IF;
    RETURN NULL;
  END $$;
CREATE CONSTRAINT TRIGGER log_write AFTER INSERT OR UPDATE OR DELETE ON notes INITIALLY DEFERRED
  FOR EACH ROW EXECUTE FUNCTION log_write();

ALTER TABLE members ENABLE ROW LEVEL SECURITY;
ALTER TABLE tasks ENABLE ROW LEVEL SECURITY;
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;

-- A function that returns a role, and one that selects a row into variables.
CREATE FUNCTION role_in(wanted int) RETURNS text STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT CASE WHEN EXISTS (SELECT FROM members WHERE team = wanted AND who = auth.uid() AND rank > 1) THEN 'lead'
    WHEN private.is_member(wanted) THEN 'member' END $$;
CREATE FUNCTION in_parent(wanted int, strict_only boolean DEFAULT false) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
  DECLARE above int;
  BEGIN
    SELECT parent INTO above FROM teams WHERE id = wanted;
    IF NOT FOUND THEN RETURN NULL; ELSIF above IS NULL THEN RETURN NOT strict_only; END IF;
    RETURN above = 1;
  END $$;

-- Tokens that are revoked, and two tables that one name may mean, depending on the search path.
CREATE TABLE revoked (id int PRIMARY KEY, jti text);
CREATE TABLE staff (id int PRIMARY KEY, who uuid);
CREATE SCHEMA app;
CREATE TABLE app.staff (LIKE staff INCLUDING ALL);
GRANT USAGE ON SCHEMA app TO anon, authenticated, viewer;
GRANT SELECT ON app.staff TO anon, authenticated, viewer;
GRANT ALL ON members, teams, leads, audit, revoked, staff TO viewer;
CREATE FUNCTION is_staff() RETURNS boolean STABLE LANGUAGE sql AS 'SELECT EXISTS (SELECT FROM staff WHERE who = auth.uid())';
CREATE FUNCTION is_public_staff() RETURNS boolean STABLE SET search_path = public LANGUAGE sql AS 'SELECT is_staff()';
CREATE FUNCTION is_revoked() RETURNS boolean STABLE LANGUAGE plpgsql AS $$
  DECLARE claims jsonb := auth.jwt(); listed text;
  BEGIN
    FOR listed IN SELECT jti FROM revoked LOOP
      IF listed = claims ->> 'jti' THEN RETURN true; END IF;
    END LOOP;
    RETURN false;
  END $$;

-- This helper keeps its result in a setting, of the transaction or of the session.
CREATE FUNCTION cached_team(setting text, is_local boolean) RETURNS int SECURITY DEFINER LANGUAGE plpgsql AS $$
  BEGIN
    IF coalesce(current_setting(setting, true), '') = '' THEN
      PERFORM set_config(setting, (SELECT coalesce(min(team), 0) FROM members WHERE who = auth.uid())::text, is_local);
    END IF;
    RETURN current_setting(setting);
  END $$;

-- PostgreSQL has to evaluate these. Their reads are tied to the actor or to the row, or only seem so.
CREATE FUNCTION best_rank(wanted int, person uuid DEFAULT auth.uid()) RETURNS int STABLE SECURITY DEFINER LANGUAGE sql AS $$
  SELECT max(rank) FROM members WHERE team = wanted AND who = person $$;
CREATE FUNCTION ranks_of_mine() RETURNS TABLE (team int, total bigint) STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
  DECLARE me text := auth.jwt() ->> 'sub';
  BEGIN RETURN QUERY SELECT m.team, sum(m.rank) FROM members m WHERE m.who::text = me GROUP BY m.team; END $$;
CREATE FUNCTION team_rank(wanted int) RETURNS bigint STABLE SECURITY DEFINER LANGUAGE sql AS 'SELECT sum(rank) FROM members WHERE team = wanted';
CREATE FUNCTION next_team_rank(wanted int) RETURNS bigint STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$
  BEGIN wanted := wanted % 4 + 1; RETURN (SELECT sum(rank) FROM members WHERE team = wanted); END $$;
