package rlsplan

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// supabase has the bodies of Supabase's functions.
var supabase = map[string]string{
	"jwt": `select coalesce(nullif(current_setting('request.jwt.claim', true), ''), nullif(current_setting('request.jwt.claims', true), ''))::jsonb`,
	"uid": `select coalesce(nullif(current_setting('request.jwt.claim.sub', true), ''),
		(nullif(current_setting('request.jwt.claims', true), '')::jsonb ->> 'sub'))::uuid`,
	"role": `select coalesce(nullif(current_setting('request.jwt.claim.role', true), ''),
		(nullif(current_setting('request.jwt.claims', true), '')::jsonb ->> 'role'))::text`,
}

func TestClaimsThatPoliciesCanRead(t *testing.T) {
	const all, call = "exp iat id jti nbf", "public.f()"
	config := sqlrole.Config{AllowedRoles: []string{"viewer"}, Settings: map[string]any{
		sqlrole.ClaimsSetting: sqlrole.AllClaims, "app.token": "$actor.jti", "app.user": "id", "app.all": map[string]any{"a": sqlrole.AllClaims},
	}}
	for _, c := range []struct{ policy, body, want string }{
		{policy: "(id = auth.uid())"},
		{policy: "(auth.jwt() IS NOT NULL)"},
		{policy: "((( SELECT auth.jwt() AS jwt) ->> 'jti'::text) = id)", want: "jti"},
		{policy: "(((auth.jwt() -> 'org'::text) ->> 'id'::text) = id)"},
		{policy: "((auth.jwt() #>> '{id,a}'::text[]) = a)", want: "id"},
		{policy: "(((current_setting('request.jwt.claims'::text, true))::json ->> 'exp'::text) = a)", want: "exp"},
		{policy: "((auth.jwt() ->> name) = a)", want: all},
		{policy: "(md5((auth.jwt())::text) = a)", want: all},
		{policy: "(auth.jwt() IS DISTINCT FROM a)", want: all},
		{policy: `(auth.jwt() @> '{"role": "guest"}'::jsonb)`, want: all + " role"},
		{policy: "(current_setting('app.token'::text) = current_setting('app.user'::text))", want: "jti"},
		{policy: "(current_setting('app.all'::text) = a)", want: all},
		{policy: "(current_setting(('app.'::text || name)) = a)", want: all},

		{policy: "(auth.role() = 'authenticated'::text)"},
		{policy: "('anon'::text <> ( SELECT auth.role() AS role))"},
		{policy: "(auth.role() = ANY (ARRAY['service_role'::text, 'viewer'::text]))"},
		{policy: "((auth.jwt() ->> 'role'::text) = 'authenticated'::text)"},
		{policy: "(((auth.jwt() -> 'app_metadata'::text) ->> 'role'::text) = 'admin'::text)"},
		{policy: "((auth.jwt() ->> 'role'::text) <> 'guest'::text)", want: "role"},
		{policy: "(auth.role() <> ALL (ARRAY['anon'::text, 'guest'::text]))", want: "role"},
		{policy: "(a = auth.role())", want: "role"},

		{call, "DECLARE c jsonb := auth.jwt(); BEGIN RETURN c ->> 'org' = 'a'; END", ""},
		{call, "DECLARE c jsonb; BEGIN SELECT auth.jwt() INTO c; IF c IS NULL THEN RETURN false; END IF; RETURN c ? 'nbf'; END", "nbf"},
		{call, "BEGIN LOOP x := b ->> 'iat'; b := a; a := auth.jwt(); END LOOP; END", "iat"},
		{call, "DECLARE c jsonb := auth.jwt(); BEGIN RETURN public.g(c); END", all},
		{call, "BEGIN RETURN (WITH t AS (SELECT auth.jwt()) SELECT * FROM t); END", all},
		{call, "BEGIN EXECUTE q; END", all + " role"},
		{"((public.f() ->> 'exp'::text) = a)", "BEGIN RETURN coalesce(auth.jwt(), '{}'); END", "exp"},
		{"(public.f() <> 'guest'::text)", "BEGIN RETURN auth.jwt() ->> 'role'; END", "role"},
	} {
		db := &survey.Database{Functions: []survey.Function{{Schema: "public", Name: "f", Language: "plpgsql", Body: c.body}}}
		for name, body := range supabase {
			db.Functions = append(db.Functions, survey.Function{Schema: "auth", Name: name, Language: "sql", Body: body})
		}
		pl := &planner{db: db, set: &Set{Config: config}}
		use := pl.tokenUse(pl.reachOf(c.policy))
		if use.Role {
			use.Claims = append(use.Claims, "role")
		}
		if got := strings.Join(use.Claims, " "); got != c.want {
			t.Errorf("%s %s reads %q, want %q", c.policy, c.body, got, c.want)
		}
	}
}

func TestFunctionBehindAnOperatorMayReadTheToken(t *testing.T) {
	db := &survey.Database{Functions: []survey.Function{
		{Schema: "public", Name: "f", Language: "sql", Body: "SELECT current_setting('request.jwt.claims')::json ->> 'jti' = $1"},
	}}
	db.Operators = []survey.Operator{{Schema: "public", Name: "<=>", FunctionSchema: "public", Function: "f"}}
	pl := &planner{db: db, set: &Set{Config: sqlrole.Config{}.WithDefaults()}}
	if got := pl.tokenUse(pl.reachOf("(a OPERATOR(public.<=>) b)")).Claims; len(got) != 1 || got[0] != "jti" {
		t.Errorf("the policy reads %q, want jti", got)
	}
}

func TestAuthFunctionsAreTrustedOnlyIfTheyJustReadTheirClaim(t *testing.T) {
	usual := sqlrole.Config{}.WithDefaults()
	for name, body := range supabase {
		if !onlyReadsItsClaim(&survey.Function{Name: name, Language: "sql", Body: body}, usual) {
			t.Errorf("Supabase's auth.%s() is not trusted", name)
		}
	}
	for _, body := range []string{
		"SELECT id FROM auth.users WHERE id = (auth.jwt() ->> 'sub')::uuid",
		"SELECT coalesce(auth.jwt() ->> 'acts_as', auth.jwt() ->> 'sub')::uuid",
		"SELECT nullif(auth.jwt() ->> 'sub', '7')::uuid",
		"SELECT CASE WHEN auth.jwt() ? 'sub' THEN auth.jwt() ->> 'sub' END::uuid",
		"SELECT public.unless_blocked(auth.jwt() ->> 'sub')",
	} {
		if onlyReadsItsClaim(&survey.Function{Name: "uid", Language: "sql", Body: body}, usual) {
			t.Errorf("%s is trusted", body)
		}
	}
	remapped := sqlrole.Config{Settings: map[string]any{"request.jwt.claim.sub": "acts_as"}}
	if onlyReadsItsClaim(&survey.Function{Name: "uid", Language: "sql", Body: supabase["uid"]}, remapped) {
		t.Error("auth.uid() is trusted although its setting holds another claim")
	}
}

func TestRolesWithLessAccessAreRefused(t *testing.T) {
	docs, other := table("public", "docs"), table("public", "other")
	roles := []survey.Role{
		{Name: "anon", Inherits: survey.Anonymous},
		{Name: "authenticated", Inherits: survey.SignedIn},
		{Name: "viewer"},
		{Name: "member", Inherits: survey.SignedIn},
		{Name: "limited", Inherits: survey.SignedIn, Restricted: survey.SignedIn},
		{Name: "service", Bypasses: true, Lacks: []survey.Lack{{Name: other.Name, Roles: survey.Everyone}}},
		{Name: "reporter", Bypasses: true, Lacks: []survey.Lack{{Name: docs.Name, Roles: survey.SignedIn}}},
	}
	for _, c := range []struct {
		policy, id string
		ignore     bool
		want       string
	}{
		{policy: "true", id: "ann", want: "anon viewer limited reporter"},
		{policy: "(CURRENT_USER <> 'member'::name)", id: "ann", want: "anon viewer member limited reporter"},
		{policy: "true", want: "viewer member limited"},
		{policy: "true", id: "ann", ignore: true},
	} {
		docs.Policies = []survey.Policy{{Roles: survey.Everyone, Using: c.policy}}
		config := sqlrole.Config{IgnoreRoleClaim: c.ignore}.WithDefaults()
		pl := &planner{db: &survey.Database{Roles: survey.Everyone, AllRoles: roles, Tables: []*survey.Table{docs}}, set: &Set{Config: config}}
		pl.Config, pl.Entities = config, []Entity{{Table: docs.Name}}
		pl.compareRoles()
		var refused []string
		for _, role := range append(roles, survey.Role{Name: "no role"}) {
			if _, err := pl.set.For([]byte(`{"id":"` + c.id + `","role":"` + role.Name + `"}`)); err != nil {
				refused = append(refused, role.Name)
			}
		}
		if got := strings.Join(refused, " "); got != c.want {
			t.Errorf("%+v: refused %q", c, got)
		}
	}
}
