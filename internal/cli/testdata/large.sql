-- A schema in the style of Supabase, for large_schema_test.go. The test replaces TABLE_COUNT and the
-- names of the two roles, which belong to the whole server.
CREATE ROLE signed_in_role; CREATE ROLE anonymous_role;
CREATE SCHEMA auth; GRANT USAGE ON SCHEMA auth TO PUBLIC;
CREATE TABLE auth.users (id uuid PRIMARY KEY, email text);
CREATE FUNCTION auth.jwt() RETURNS jsonb STABLE LANGUAGE sql AS $$ SELECT nullif(current_setting('request.jwt.claims', true), '')::jsonb $$;
CREATE FUNCTION auth.uid() RETURNS uuid STABLE LANGUAGE sql AS $$ SELECT (auth.jwt() ->> 'sub')::uuid $$;
ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO anonymous_role, signed_in_role;

CREATE TYPE status AS ENUM ('draft', 'open', 'done');
CREATE TABLE profiles (id uuid PRIMARY KEY REFERENCES auth.users, name text, avatar_url text);
CREATE TABLE orgs (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), name text NOT NULL);
CREATE TABLE members (org_id uuid REFERENCES orgs, user_id uuid REFERENCES profiles, role text NOT NULL, PRIMARY KEY (org_id, user_id));

CREATE FUNCTION is_member(org uuid) RETURNS boolean STABLE SECURITY DEFINER SET search_path = '' LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM public.members WHERE org_id = org AND user_id = auth.uid())
$$;
CREATE FUNCTION has_role(org uuid, wanted text) RETURNS boolean STABLE SECURITY DEFINER SET search_path = '' LANGUAGE plpgsql AS $$
  BEGIN RETURN EXISTS (SELECT FROM public.members WHERE org_id = org AND user_id = auth.uid() AND role = wanted); END
$$;
-- The loop makes PostgreSQL evaluate the policies that call this function.
CREATE FUNCTION may(org uuid, roles text[]) RETURNS boolean STABLE SECURITY DEFINER SET search_path = '' LANGUAGE plpgsql AS $$
  DECLARE one text;
  BEGIN
    FOREACH one IN ARRAY roles LOOP
      IF public.has_role(org, one) THEN RETURN true; END IF;
    END LOOP;
    RETURN false;
  END
$$;
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.updated_at = now(); RETURN NEW; END $$;

ALTER TABLE profiles ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON profiles USING (id = auth.uid());
ALTER TABLE orgs ENABLE ROW LEVEL SECURITY; CREATE POLICY see ON orgs FOR SELECT USING (is_member(id));
ALTER TABLE members ENABLE ROW LEVEL SECURITY; CREATE POLICY see ON members FOR SELECT USING (is_member(org_id));

-- Each further table has three foreign keys, a trigger and five policies. One in five is evaluated.
DO $$
DECLARE name text; parent text;
BEGIN
  FOR i IN 0 .. TABLE_COUNT - 4 LOOP
    name := 'part' || i || '_items';
    parent := 'part' || i - i % 5 || '_items';
    EXECUTE format('CREATE TABLE %I (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), org_id uuid NOT NULL REFERENCES orgs,
      user_id uuid NOT NULL DEFAULT auth.uid() REFERENCES profiles, parent_id uuid REFERENCES %I, title text NOT NULL,
      status status NOT NULL DEFAULT ''draft'', amount numeric(10, 2), details jsonb, published boolean NOT NULL DEFAULT false,
      created_at timestamptz NOT NULL DEFAULT now(), updated_at timestamptz NOT NULL DEFAULT now())', name, parent);
    EXECUTE format('CREATE INDEX ON %I (org_id)', name);
    EXECUTE format('CREATE TRIGGER touch BEFORE UPDATE ON %I FOR EACH ROW EXECUTE FUNCTION touch()', name);
    EXECUTE format('ALTER TABLE %I ENABLE ROW LEVEL SECURITY', name);
    EXECUTE format('CREATE POLICY see ON %I FOR SELECT TO signed_in_role USING (%s)', name, (ARRAY[
      'is_member(org_id)',
      'user_id = (SELECT auth.uid())',
      format('EXISTS (SELECT FROM %I p WHERE p.id = %I.parent_id)', parent, name),
      'user_id = auth.uid() OR has_role(org_id, ''admin'')',
      'may(org_id, ''{admin,billing}'')'])[i % 5 + 1]);
    EXECUTE format('CREATE POLICY published ON %I FOR SELECT USING (published AND status = ''done'')', name);
    EXECUTE format('CREATE POLICY add ON %I FOR INSERT TO signed_in_role WITH CHECK (user_id = auth.uid() AND is_member(org_id))', name);
    EXECUTE format('CREATE POLICY change ON %I FOR UPDATE TO signed_in_role USING (user_id = auth.uid())', name);
    EXECUTE format('CREATE POLICY remove ON %I FOR DELETE TO signed_in_role USING (has_role(org_id, ''admin''))', name);
  END LOOP;
END $$;
