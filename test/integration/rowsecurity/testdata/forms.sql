-- The functions whose translations are compared with PostgreSQL. The test adds the policies.
CREATE TYPE rank AS ENUM ('viewer', 'editor', 'admin');
CREATE TABLE members (id int PRIMARY KEY, team int, who uuid, rank rank, label text, open boolean, shared uuid[], at timestamptz, UNIQUE (team, who));
CREATE TABLE items (id int PRIMARY KEY, team int, who uuid, rank rank, label text, open boolean, shared uuid[], at timestamptz);
CREATE TABLE profiles (who uuid PRIMARY KEY, admin boolean, level int);
CREATE TABLE staff (who uuid PRIMARY KEY);
REVOKE ALL ON staff FROM anon;

CREATE FUNCTION has_rank(t int, wanted rank DEFAULT NULL, only_open boolean DEFAULT false) RETURNS boolean STABLE LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM members m WHERE m.team = t AND m.who = auth.uid() AND (wanted IS NULL OR m.rank = wanted) AND (m.open OR NOT only_open)) $$;
CREATE FUNCTION has_any(t int, wanted rank[] DEFAULT '{editor,admin}') RETURNS boolean STABLE LANGUAGE sql AS $$
  SELECT count(*) > 0 FROM members WHERE team = t AND who = auth.uid() AND rank = ANY (wanted) $$;
CREATE FUNCTION rank_in(t int) RETURNS rank STABLE LANGUAGE sql AS $$
  SELECT rank FROM members WHERE team = t AND who = auth.uid() LIMIT 1 $$;
CREATE FUNCTION rank_name(t int) RETURNS text STABLE LANGUAGE plpgsql AS $$
  DECLARE r text;
  BEGIN
    IF (SELECT admin FROM profiles WHERE who = auth.uid()) THEN RETURN 'admin'; END IF;
    SELECT m.rank INTO r FROM members m WHERE m.team = t AND m.who = auth.uid();
    RETURN coalesce(r, 'guest');
  END $$;
CREATE FUNCTION level_of(o boolean) RETURNS int STABLE LANGUAGE sql AS $$ SELECT CASE WHEN o THEN 3 WHEN NOT o THEN 1 END $$;
CREATE FUNCTION chain(t int, o boolean, l text) RETURNS boolean STABLE LANGUAGE plpgsql AS $$
  BEGIN
    IF auth.uid() IS NULL THEN RETURN false;
    ELSIF t > 2 AND o THEN RETURN NULL;
    ELSIF l = 'a' OR NOT o THEN
      IF has_rank(t) THEN RETURN true; END IF;
    ELSE RETURN t = 1;
    END IF;
    RETURN o;
  END $$;
CREATE FUNCTION by_plan(o boolean) RETURNS boolean STABLE LANGUAGE plpgsql AS $$
  BEGIN
    IF auth.jwt() ->> 'plan' = 'free' THEN RETURN false; END IF;
    RETURN o;
  END $$;
CREATE FUNCTION counted(t int) RETURNS boolean STABLE LANGUAGE plpgsql AS $$
  DECLARE n int := 0; me uuid := auth.uid(); ok boolean;
  BEGIN
    SELECT count(*) INTO n FROM members WHERE team = t AND who = me;
    ok := n > 0;
    IF NOT ok THEN SELECT count(*) > 2 FROM members WHERE team = t INTO ok; END IF;
    RETURN ok;
  END $$;
CREATE FUNCTION two_values(t int) RETURNS boolean STABLE LANGUAGE plpgsql AS $$
  DECLARE r rank; o boolean;
  BEGIN
    SELECT m.rank, m.open INTO r, o FROM members m WHERE m.team = t AND m.who = auth.uid();
    IF NOT FOUND THEN RETURN t = 3; END IF;
    IF r IS NULL THEN RETURN o; END IF;
    RETURN r <> 'viewer';
  END $$;
CREATE FUNCTION performed(t int) RETURNS boolean STABLE LANGUAGE plpgsql AS $$
  BEGIN PERFORM 1 FROM members WHERE team = t AND open; RETURN FOUND; END $$;
CREATE FUNCTION any_open(t int) RETURNS boolean STABLE LANGUAGE sql AS 'SELECT true FROM members WHERE team = t AND open LIMIT 1';
CREATE FUNCTION my_teams() RETURNS int[] STABLE LANGUAGE sql AS 'SELECT array_agg(team) FROM members WHERE who = auth.uid()';
CREATE FUNCTION strictly(t int) RETURNS boolean STRICT LANGUAGE sql AS 'SELECT t IS DISTINCT FROM 1';

-- These are left to PostgreSQL.
CREATE FUNCTION is_staff() RETURNS boolean STABLE LANGUAGE plpgsql AS $$
  BEGIN
    IF auth.uid() IS NULL THEN RETURN true; END IF;
    RETURN EXISTS (SELECT FROM staff WHERE who = auth.uid());
  END $$;
-- No row reaches the comparison, for which there is no operator.
CREATE FUNCTION mistyped(t int, wanted text[]) RETURNS boolean STABLE LANGUAGE plpgsql AS $$
  BEGIN
    IF t > 9 THEN RETURN EXISTS (SELECT FROM members WHERE rank = ANY (wanted)); END IF;
    RETURN t = 1;
  END $$;
