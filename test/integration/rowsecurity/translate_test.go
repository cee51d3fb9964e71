package rowsecurity_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// Each of these is translated as it is, negated, and under IS NOT TRUE. Between them, these tell
// true, false and NULL apart.
var threeValuedForms = []string{
	"has_rank(team)", "has_rank(team, 'admin')", "has_rank(team, only_open => true)", "has_any(team)", "has_any(team, ARRAY['viewer']::rank[])",
	"rank_in(team) IN ('editor', 'admin')", "rank_in(team) > 'viewer'", "rank_in(team) IS NULL", "rank_name(team) IN ('admin', 'guest')",
	"level_of(open) >= 2", "chain(team, open, label)", "by_plan(open)", "counted(team)", "two_values(team)", "performed(team)",
	"any_open(team)", "strictly(team)", "CASE WHEN open THEN who = auth.uid() WHEN team = 1 THEN NULL ELSE label = 'a' END",
	"CASE label WHEN 'a' THEN open ELSE team IN (1, NULL) END", "coalesce(auth.jwt() ->> 'plan', 'free') = 'free'",
	"coalesce(team = 1, true)", "coalesce((SELECT level FROM profiles p WHERE p.who = auth.uid()), 0) < 2",
	"at < now()", "now() - interval '90 minutes' < at", "label = current_setting('request.headers', true)::json ->> 'x-label'",
	"label = label", "EXISTS (SELECT FROM members m WHERE m.rank = rank AND m.team = #.team AND m.who = auth.uid())",
	"current_setting('app.bypass', true) = 'on' OR open", "label = current_setting('app.constant') AND current_setting('app.bypass', true) IS NULL",
	"EXISTS (SELECT FROM members m LEFT JOIN profiles p ON p.who = m.who AND p.level > 1 WHERE m.team = #.team AND (m.open OR p.level = 2))",
	"EXISTS (SELECT FROM members m LEFT JOIN profiles p ON p.who = m.who WHERE m.team = #.team AND p.admin IS NULL)",
	"EXISTS (SELECT FROM profiles p LEFT JOIN members m ON m.who = p.who AND m.team = #.team LEFT JOIN profiles q ON q.level = m.team " +
		"WHERE p.who = auth.uid() AND (q.who IS NULL OR m.open))",
}

var positiveForms = []string{
	"team = nullif(current_setting('app.team', true), '')::int",
	"team = ANY (my_teams())", "shared @> ARRAY[auth.uid()]", "label = current_setting('app.label', true)",
}

// untranslatedForms has the reason for each. These depend on the catalog or on the planner; the
// tests of package rls have the others.
var untranslatedForms = [][2]string{
	{"is_staff()", "in is_staff(): a client role lacks a privilege"},
	{"mistyped(team, ARRAY['admin'])", "in mistyped(): PostgreSQL cannot compare members.rank (rank) with 'admin' (text)"},
	{"current_setting('app.label', true) IS NULL", "whether $actor.label is NULL could differ"},
	{"EXISTS (SELECT FROM middle)", `it depends on public.root: policy "p": arithmetic (%) is not supported`},
}

// formsSchema has a cycle that no role has, and tables that depend on an untranslated one.
const formsSchema = `
	INSERT INTO items SELECT row_number() OVER (), team, (ARRAY[@1, @2, NULL])[1 + row_number() OVER () % 3]::uuid, NULL, label, open,
		(ARRAY['{}', '{NULL}', '{' || @1 || ',NULL}', NULL])[1 + row_number() OVER () % 4]::uuid[],
		now() + (ARRAY['-2 hours', '-1 hour', '1 hour', '-2 days', NULL])[1 + row_number() OVER () % 5]::interval
		FROM unnest('{1,2,3,4,NULL}'::int[]) team, unnest('{a,b,NULL}'::text[]) label, unnest('{t,f,NULL}'::boolean[]) open;
	INSERT INTO members (id, team, who, rank, open) VALUES (1, 1, @1, 'admin', true), (2, 2, @1, 'viewer', NULL), (3, 4, @1, NULL, NULL),
		(4, 1, @2, NULL, false), (5, 2, @2, 'editor', false), (6, NULL, @2, 'admin', true), (7, 2, NULL, 'admin', true), (8, 3, @3, NULL, true);
	INSERT INTO profiles VALUES (@1, NULL, 2), (@2, false, NULL), (@3, true, 1);
	CREATE TABLE root (LIKE items INCLUDING ALL); CREATE TABLE middle (LIKE items INCLUDING ALL);
	CREATE TABLE a (LIKE items INCLUDING ALL); CREATE TABLE b (LIKE items INCLUDING ALL);
	INSERT INTO a TABLE items; INSERT INTO b TABLE items;
	ALTER TABLE root ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON root USING (id % 2 = 0);
	ALTER TABLE middle ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON middle USING (EXISTS (SELECT FROM root));
	ALTER TABLE a ENABLE ROW LEVEL SECURITY; ALTER TABLE b ENABLE ROW LEVEL SECURITY;
	CREATE POLICY p ON a TO anon USING (id IN (SELECT id FROM b WHERE team = 1));
	CREATE POLICY q ON a TO authenticated USING (who = auth.uid());
	CREATE POLICY r ON a AS RESTRICTIVE USING (label = 'a');
	CREATE POLICY p ON b TO anon USING (open);
	CREATE POLICY q ON b TO authenticated USING (EXISTS (SELECT FROM a WHERE a.team = b.team AND a.open));
	ALTER TABLE members ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON members USING (true);`

func TestTranslatedFormsGivePostgreSQLsRows(t *testing.T) {
	t.Parallel()
	type form struct{ table, condition, reason string }
	forms := []form{{table: "a"}, {table: "b"}}
	schema := file("forms.sql") + strings.NewReplacer("@1", literal(uuid(1)), "@2", literal(uuid(2)), "@3", literal(uuid(3))).Replace(formsSchema)
	add := func(condition, reason string) {
		table := fmt.Sprint("t", len(forms))
		forms = append(forms, form{table, condition, reason})
		schema += strings.ReplaceAll("CREATE TABLE # (LIKE items INCLUDING ALL); INSERT INTO # TABLE items;"+
			"ALTER TABLE # ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON # USING ("+condition+");", "#", table)
	}
	for i, condition := range threeValuedForms {
		for j, test := range []string{"%s", "NOT (%s)", "(%s) IS NOT TRUE", "(%s) IS NOT FALSE"} {
			if testenv.Long() || j == i%4 {
				add(fmt.Sprintf(test, condition), "")
			}
		}
	}
	for _, condition := range positiveForms {
		add(condition, "")
	}
	for _, f := range untranslatedForms {
		add(f[0], f[1])
	}
	var decl declarations
	decl.options.Settings = object{"request.jwt.claims": "$claims", "request.headers": object{"x-label": "label"}, "app.label": "label", "app.team": "team"}
	maps.Copy(decl.options.Settings, object{"app.bypass": "$unset", "app.constant": "'a'"})
	for _, f := range forms {
		decl.entities, decl.queries = append(decl.entities, secured(f.table)), append(decl.queries, list(f.table))
	}
	d := newDatabase(t, schema)
	s := d.serve(decl)
	for _, f := range forms {
		if p := s.plan(f.table); (p.Plan == "translated") != (f.reason == "") || !strings.Contains(p.Reason, f.reason) {
			t.Errorf("%s %s is %s: %q, want the reason %q", f.table, f.condition, p.Plan, p.Reason, f.reason)
		}
	}
	users := []*user{s.user(0), s.user(1, "plan", "pro", "label", "a", "team", 2), s.user(2, "plan", "free"), s.user(3, "plan", nil, "label", "b")}
	// A claim of an unexpected type may give fewer rows, but never more.
	mistyped := []*user{s.user(1, "plan", object{"a": 1})}
	if testenv.Long() {
		mistyped = append(mistyped, s.user(1, "plan", 5), s.user(2, "plan", []string{"pro"}), s.user(2, "plan", false))
	}
	for _, u := range slices.Concat(users, mistyped) {
		claims, headers := maps.Clone(u.claims), object{"x-label": u.claims["label"]}
		claims["role"] = map[bool]string{true: "anon", false: "authenticated"}[claims["sub"] == nil]
		label, _ := claims["label"].(string)
		d.exec(fmt.Sprintf("BEGIN; SET LOCAL ROLE %s; SET LOCAL request.jwt.claims = %s; SET LOCAL request.headers = %s; SET LOCAL app.label = %s",
			claims["role"], literal(canonical(claims)), literal(canonical(headers)), literal(label)))
		d.exec("SET LOCAL app.constant = 'a'")
		if team, ok := claims["team"]; ok {
			d.exec("SET LOCAL app.team = " + literal(team))
		}
		results := map[string]*result{}
		for i, f := range forms {
			for _, next := range forms[i:min(len(forms), i+64)] { // A connection holds only so many.
				if results[next.table] == nil {
					results[next.table] = u.follow(next.table, nil)
				}
			}
			want, got := d.exec("SELECT string_agg(id::text, ' ' ORDER BY id) FROM "+f.table), results[f.table]
			testenv.Eventually(t, "a result for "+f.table, func() bool { return got.Live() || got.refused() })
			ids := got.ids()
			extra := slices.ContainsFunc(strings.Fields(ids), func(id string) bool { return !slices.Contains(strings.Fields(want), id) })
			if extra || !slices.Contains(mistyped, u) && (ids != want || got.refused()) {
				t.Errorf("%s %s for %v (refused: %t):\n got %s\nwant %s", f.table, f.condition, u.claims, got.refused(), ids, want)
			}
			got.Close()
		}
		d.exec("ROLLBACK")
	}
}

func TestUpdateCheckNarrowsPolicies(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, `CREATE TABLE letters (id int PRIMARY KEY, status text, body text); INSERT INTO letters VALUES (1, 'draft');
		ALTER TABLE letters ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON letters USING (true)`)
	letters := secured("letters", "status", "body")
	letters.Update, letters.UpdateCheck = "status = 'draft'", "status = 'sent'"
	edit := tidewire.Write{Entity: "letters", Update: object{"status": "$status", "body": "$body"}}
	u := d.serve(declarations{entities: []tidewire.Entity{letters}, writes: map[string]tidewire.Write{"edit": edit}}).user(1)
	u.wantWrite("edit", object{"id": 1, "body": "a"}, wire.CodeWriteForbidden)
	u.wantWrite("edit", object{"id": 1, "status": "lost"}, wire.CodeWriteForbidden)
	u.wantWrite("edit", object{"id": 1, "status": "sent"}, "ok")
	u.wantWrite("edit", object{"id": 1, "body": "a"}, wire.CodeWriteForbidden)
}
