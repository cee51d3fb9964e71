-- A schema in the style of Supabase, for init_rls_test.go.
CREATE ROLE anon; CREATE ROLE authenticated; CREATE ROLE staff; CREATE ROLE readers ROLE authenticated;
CREATE SCHEMA auth; GRANT USAGE ON SCHEMA auth TO PUBLIC;
CREATE TABLE auth.users (id uuid PRIMARY KEY);
CREATE FUNCTION auth.jwt() RETURNS jsonb STABLE LANGUAGE sql AS $$ SELECT nullif(current_setting('request.jwt.claims', true), '')::jsonb $$;
CREATE FUNCTION auth.uid() RETURNS uuid STABLE LANGUAGE sql AS $$ SELECT (auth.jwt() ->> 'sub')::uuid $$;
CREATE FUNCTION auth.role() RETURNS text STABLE LANGUAGE sql AS $$ SELECT auth.jwt() ->> 'role' $$;
ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO anon, authenticated;

CREATE TYPE rank AS ENUM ('viewer', 'editor', 'admin');
CREATE TABLE profiles (id uuid PRIMARY KEY, team int, admin boolean);
CREATE TABLE members (id int PRIMARY KEY, who uuid, team int, rank rank, label varchar(40), open boolean, shared uuid[]);
CREATE TABLE teams (LIKE members INCLUDING ALL);
CREATE TABLE "Bans" (LIKE members INCLUDING ALL);
CREATE TABLE opaque (LIKE members INCLUDING ALL);
CREATE TABLE locked (LIKE members INCLUDING ALL);
REVOKE ALL ON "Bans" FROM anon;

CREATE FUNCTION is_member(_team int) RETURNS boolean SECURITY DEFINER SET search_path = '' LANGUAGE sql AS $$
  select exists (select 1 from public.members where team = _team and who = auth.uid()); -- any rank
$$;
CREATE FUNCTION has_rank(team int, wanted rank, person uuid) RETURNS boolean SECURITY DEFINER LANGUAGE plpgsql AS $$
  BEGIN RETURN EXISTS (SELECT * FROM members m WHERE m.team = has_rank.team AND m.rank >= $2 AND m.who = person); END;
$$;
CREATE FUNCTION sees_open(t int) RETURNS boolean RETURN EXISTS (SELECT FROM members WHERE team = t AND open);
CREATE FUNCTION shadowed(team int) RETURNS boolean LANGUAGE sql AS 'SELECT EXISTS (SELECT FROM members WHERE team = 1)';
CREATE FUNCTION my_teams() RETURNS SETOF int SECURITY DEFINER LANGUAGE sql AS 'SELECT team FROM members WHERE who = auth.uid()';
CREATE FUNCTION my_team() RETURNS int SECURITY DEFINER LANGUAGE sql AS 'SELECT team FROM profiles WHERE id = auth.uid() LIMIT 1';
CREATE FUNCTION first_team() RETURNS int LANGUAGE sql AS 'SELECT team FROM members LIMIT 1';
CREATE FUNCTION is_admin() RETURNS boolean LANGUAGE sql AS 'SELECT coalesce((SELECT admin FROM profiles WHERE id = auth.uid()), false)';
CREATE FUNCTION two_steps() RETURNS boolean LANGUAGE sql AS 'SELECT true; SELECT false';
CREATE FUNCTION strictly(t int) RETURNS boolean STRICT LANGUAGE sql AS 'SELECT true';
CREATE FUNCTION as_staff() RETURNS boolean SECURITY DEFINER LANGUAGE sql AS 'SELECT EXISTS (SELECT FROM members)';
ALTER FUNCTION as_staff OWNER TO staff;

ALTER TABLE profiles ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON profiles USING (id = auth.uid());
ALTER TABLE members ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON members FOR SELECT USING (is_member(team));
ALTER TABLE teams ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON teams USING (open OR who = auth.uid());
ALTER TABLE locked ENABLE ROW LEVEL SECURITY;
ALTER TABLE opaque ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON opaque FOR SELECT USING (id % 2 = 0);
