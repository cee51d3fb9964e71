package rowsecurity_test

import (
	"testing"

	"github.com/tidewire/tidewire/wire"
)

// These tests show the catalog's part in the doubts of the translator. Those of package rls have
// the other cases.

const staff = `CREATE SCHEMA app; GRANT USAGE ON SCHEMA app TO anon, authenticated;
	CREATE TABLE staff (who uuid PRIMARY KEY); CREATE TABLE app.staff (who uuid PRIMARY KEY);
	GRANT SELECT ON app.staff TO anon, authenticated;
	INSERT INTO staff VALUES ('00000000-0000-4000-8000-000000000001');
	CREATE FUNCTION is_staff() RETURNS boolean STABLE LANGUAGE sql AS 'SELECT EXISTS (SELECT FROM staff WHERE who = auth.uid())';`

func TestHelpersFindTablesByTheSearchPath(t *testing.T) {
	onBothPlans(t, "translated", func(t *testing.T, plan string, decl declarations) {
		d := newDatabase(t, teams+staff+policy("docs", "is_staff()"))
		s := d.serve(decl)
		u := s.user(1)
		list := u.follow("docs", nil)
		list.wantIDs("1 2")
		u.wantWrite("rename", object{"id": 1}, ok)

		d.exec("ALTER DATABASE " + d.exec("SELECT current_database()") + " SET search_path = app, public")
		s.wantPlan("docs", plan, "")
		list.awaitIDs("")
		u.wantWrite("rename", object{"id": 1}, wire.CodeRecordGone)
		d.exec("INSERT INTO app.staff TABLE public.staff")
		list.awaitIDs("1 2")
	})
}

func TestPostgreSQLEvaluatesWhatIsInDoubt(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+`CREATE SCHEMA private; CREATE TABLE blocked (who uuid PRIMARY KEY);
		CREATE TABLE private.flags (id int PRIMARY KEY);
		CREATE FUNCTION private.yes() RETURNS boolean LANGUAGE sql AS 'SELECT true';
		CREATE FUNCTION branch(n int) RETURNS boolean STABLE LANGUAGE plpgsql AS $$ BEGIN
			IF n = 2 THEN RETURN private.yes(); END IF; RETURN true; END $$;
		CREATE FUNCTION owned(n int) RETURNS boolean STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$ BEGIN
			IF n = 2 THEN RETURN NOT EXISTS (SELECT FROM public.blocked); END IF; RETURN true; END $$;`)
	must(d.super.Exec(t.Context(), "ALTER FUNCTION owned OWNER TO app_user").ReadAll())
	s := d.serve(docs())
	for using, reason := range map[string]string{
		"branch(team)": "a client role lacks USAGE on the schema private",
		"owned(team)":  "app_user, the owner of a function, may not read all of public.blocked",
	} {
		d.exec(policy("docs", using))
		s.wantPlan("docs", "evaluated", reason)
	}

	// The translation stays, and only the actors for whom it does not hold are evaluated.
	d.exec(policy("docs", "(auth.jwt() ->> 'level')::int > 2 AND (auth.jwt() ->> 'paid')::boolean"))
	s.wantPlan("docs", "translated", "")
	s.user(1, "level", 3, "paid", true).follow("docs", nil).wantIDs("1 2")
	s.user(1, "level", 3, "paid", 1).follow("docs", nil).wantIDs("1 2")
	s.user(1, "level", 2.5, "paid", true).follow("docs", nil).awaitRefusal("TOPIC_FORBIDDEN")

	d.exec(policy("docs", "auth.uid() IS NOT NULL") + `CREATE OR REPLACE FUNCTION auth.uid() RETURNS uuid STABLE LANGUAGE sql AS $$
		SELECT id FROM CAST(auth.jwt() ->> 'sub' AS uuid) id WHERE id NOT IN (SELECT who FROM blocked) $$`)
	s.wantPlan("docs", "evaluated", "the functions of the schema auth")
	list := s.user(2).follow("docs", nil)
	list.wantIDs("1 2")
	d.exec("INSERT INTO blocked VALUES ('" + uuid(2) + "')")
	list.wantIDs("")
}

func TestFunctionOffTheSearchPathIsReported(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "true")+`CREATE SCHEMA extensions; GRANT USAGE ON SCHEMA extensions TO authenticated;
		CREATE FUNCTION extensions.salt() RETURNS text LANGUAGE sql AS $$ SELECT 'salt' $$;
		CREATE FUNCTION season() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.title := salt(); RETURN NEW; END $$;
		CREATE TRIGGER season BEFORE UPDATE ON docs FOR EACH ROW EXECUTE FUNCTION season();`)
	s := d.serve(guardedDocs())
	const fix = `SET search_path = "$user", public, extensions`
	wantFinding(t, s.plan("docs"), "translated", "ROW_SECURITY_SEARCH_PATH", "ALTER ROLE tidewire "+fix)

	d.exec("ALTER ROLE tidewire IN DATABASE " + d.exec("SELECT current_database()") + " " + fix)
	if p := s.plan("docs"); len(p.Findings) > 0 {
		t.Errorf("with the path: %+v, want no findings", p)
	}
	s.user(1).wantWrite("rename", object{"id": 1}, ok)
}
