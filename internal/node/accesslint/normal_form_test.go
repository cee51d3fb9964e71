package accesslint_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
)

const ownSeats = "FROM seats WHERE " + own

// lintRule returns all that the linter says of a rule: as that of another entity, as that of the
// written one, and as the where of a query.
func lintRule(rule string) string {
	var said []any
	for _, use := range []struct{ reader, write string }{{rule, ""}, {"org_id IN (SELECT org_id " + ownSeats + ")", rule}} {
		cfg := declared.All{
			Rules: []declared.Rule{{Name: "seated", Where: "EXISTS (SELECT 1 " + ownSeats + ")"}},
			Sets:  []declared.Set{{Name: "orgs", SQL: "SELECT org_id " + ownSeats}},
			Entities: []declared.Entity{
				{Name: "doc", From: "docs", Visible: use.reader, Hide: []string{"secret"}},
				{Name: "seat", From: "seats", Visible: own, Write: use.write},
			},
			Queries: []declared.Query{{Name: "q", Entity: "doc", Guard: "public", Where: rule}},
			Mutations: []declared.Mutation{
				{Name: "leave", Entity: "seat", Guard: "public", Delete: true},
				{Name: "move", Entity: "seat", Guard: "public", Update: map[string]any{"org_id": "$org"}},
				{Name: "link", Entity: "seat", Guard: "public", Update: map[string]any{"doc_id": "$doc"}},
				{Name: "raw", Guard: "public", SQL: []string{"DELETE FROM docs"}},
			},
		}
		said = append(said, accesslint.Check(cfg), accesslint.Advise(cfg), accesslint.Unruled(cfg))
	}
	return fmt.Sprintf("%+v", said)
}

func TestEqualRulesGetEqualWarnings(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		want      string
		spellings []string
	}{
		{"delete from seats", []string{
			"NOT EXISTS (SELECT 1 " + ownSeats + ")",
			"NOT (EXISTS (SELECT 1 " + ownSeats + "))",
			"not ((not not exists (select * " + ownSeats + " limit 1)))",
			"(SELECT count(*) " + ownSeats + ") = 0",
			"NOT EXISTS (SELECT id " + ownSeats + ")",
			"1 > (SELECT count(*) " + ownSeats + ")",
			"NOT (SELECT count(*) " + ownSeats + ") > 0",
			"(SELECT max(user_id) " + ownSeats + ") IS NULL",
			"NOT seated()",
			"seated() IS FALSE",
		}},
		{"delete from seats", []string{
			"org_id NOT IN (SELECT org_id " + ownSeats + ")",
			"NOT org_id IN (SELECT org_id " + ownSeats + ")",
			"NOT (org_id = ANY (SELECT org_id " + ownSeats + "))",
			"org_id <> ALL (SELECT org_id " + ownSeats + ")",
			"org_id NOT IN SET orgs",
		}},
		{"delete from seats", []string{
			"NOT locked AND NOT EXISTS (SELECT 1 " + ownSeats + ")",
			"NOT (locked OR EXISTS (SELECT 1 " + ownSeats + "))",
		}},
		{"delete from seats", []string{
			"NOT EXISTS (SELECT 1 FROM bans JOIN seats ON " + own + ")",
			"NOT EXISTS (SELECT 1 FROM bans WHERE EXISTS (SELECT 1 " + ownSeats + "))",
		}},
		{"set any org_id", []string{"NOT locked OR org_id <> 1", "NOT (locked AND org_id = 1)"}},
		{"point doc_id", []string{"FALSE", "(FALSE)", "NOT TRUE"}},
		{"set any org_id", []string{"TRUE", "(TRUE)", "NOT FALSE"}},
		{"docs.secret with $b", []string{"secret >= $a AND secret <= $b", "secret BETWEEN $a AND $b"}},
		{"docs.secret with $a", []string{"secret >= 0 AND secret <= $a", `("secret") BETWEEN 0 AND ($a)`}},
	} {
		first := lintRule(c.spellings[0])
		if !strings.Contains(first, c.want) {
			t.Errorf("%s: got %s, want %q", c.spellings[0], first, c.want)
		}
		for _, rule := range c.spellings[1:] {
			if got := lintRule(rule); got != first {
				t.Errorf("%s: got\n%s, want\n%s", rule, got, first)
			}
		}
	}
}

func TestFindingsFollowTheSyntaxTree(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		rule, finding string
		want          bool
	}{
		// A column is one even if it is named like a keyword, a rule or a function.
		{"EXISTS (SELECT 1 FROM seats WHERE visible LIKE $q)", accesslint.CodeLeak, true},
		{"EXISTS (SELECT 1 FROM seats WHERE seated LIKE $q)", accesslint.CodeLeak, true},
		{"EXISTS (SELECT 1 FROM seats WHERE größe LIKE $q)", accesslint.CodeLeak, true},
		{"EXISTS (SELECT 1 FROM seats WHERE search = $q)", accesslint.CodeLeak, false},
		// Users may lift their blocks of others, but not those of themselves.
		{"NOT EXISTS (SELECT 1 FROM seats WHERE lower(blocked) = $actor.id)", "delete from seats", false},
		{"NOT EXISTS (SELECT 1 FROM seats WHERE lower(user_id) = $actor.id)", "delete from seats", true},
	} {
		if got := lintRule(c.rule); strings.Contains(got, c.finding) != c.want {
			t.Errorf("%s: got %s, want %q in it: %t", c.rule, got, c.finding, c.want)
		}
	}
}

func TestOnlyItsOwnIDMakesATableOneOfResources(t *testing.T) {
	t.Parallel()
	for condition, isResource := range map[string]bool{
		"id > 0":                         false, // It stands beside $actor.id.
		"plan IN (SELECT id FROM plans)": false,
		"EXISTS (SELECT 1 FROM plans WHERE seat = seats.id)": true,
	} {
		found := accesslint.Check(declared.All{
			Entities: []declared.Entity{
				{Name: "doc", From: "docs", Visible: "org_id IN (SELECT org_id " + ownSeats + " AND " + condition + ")"},
				{Name: "seat", From: "seats", Visible: own},
			},
			Mutations: []declared.Mutation{{Name: "move", Entity: "seat", Guard: "public", Update: map[string]any{"org_id": "$org"}}},
		})
		if got := fmt.Sprint(found); strings.Contains(got, "set any org_id") == isResource {
			t.Errorf("%s: got %s, want a finding: %t", condition, got, !isResource)
		}
	}
}
