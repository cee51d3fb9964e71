package accesslint_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
)

var deskEntities = []declared.Entity{
	{Name: "ticket", From: "app.tickets", Visible: "owner = $actor.id"},
	{Name: "comment", From: "comments"},
	{Name: "tag", From: "tags", Write: "TRUE"},
}

func TestSQLThatWritesATableWithRulesNeedsACheck(t *testing.T) {
	vote := []string{"UPDATE tickets SET votes = votes + 1 WHERE id = $id"}
	for _, c := range []struct {
		declared.Mutation
		warns bool
	}{
		{declared.Mutation{SQL: vote}, true},
		{declared.Mutation{SQL: []string{"DELETE FROM tags", `INSERT OR IGNORE INTO app."tickets" (id) VALUES (1)`}}, true},
		{declared.Mutation{SQL: []string{"WITH gone AS (DELETE FROM ONLY tickets RETURNING id) SELECT 1"}}, true},
		{declared.Mutation{SQL: vote, Require: "$id IN VISIBLE ticket"}, false},
		{declared.Mutation{SQL: vote, RowSecurity: true}, true},
		{declared.Mutation{SQL: vote, Unfiltered: true}, false},
		{declared.Mutation{SQL: []string{"INSERT INTO comments SELECT id FROM tickets FOR UPDATE -- UPDATE tickets"}}, false},
		{declared.Mutation{SQL: []string{"DELETE FROM tags"}}, false},
	} {
		if got := accesslint.Unruled(declared.All{Entities: deskEntities, Mutations: []declared.Mutation{c.Mutation}}); len(got) > 0 != c.warns {
			t.Errorf("%+v: the warnings are %v, want any: %t", c.Mutation, got, c.warns)
		}
	}
}

func TestRowSecurityOfSQLStandsInOnlyForPolicies(t *testing.T) {
	for _, c := range []struct {
		entity  declared.Entity
		require string
		warns   bool
	}{
		{entity: declared.Entity{RowSecurity: true}},
		{entity: declared.Entity{RowSecurity: true}, require: "$other = 1"},
		{entity: declared.Entity{ImportedPolicies: "abc", Visible: "owner = $actor.id"}},
		{entity: declared.Entity{RowSecurity: true, Write: "NOT locked"}, warns: true},
		{entity: declared.Entity{RowSecurity: true, Write: "NOT locked"}, require: "$id IN WRITABLE ticket"},
		{entity: declared.Entity{RowSecurity: true, Write: "NOT locked"}, require: "$other = 1", warns: true},
	} {
		c.entity.From = "tickets"
		m := declared.Mutation{SQL: []string{"DELETE FROM tickets WHERE id = $id"}, RowSecurity: true, Require: c.require}
		if got := accesslint.Unruled(declared.All{Entities: []declared.Entity{c.entity}, Mutations: []declared.Mutation{m}}); len(got) > 0 != c.warns {
			t.Errorf("%+v: the warnings are %v", c, got)
		}
	}
}

func TestRequireCountsAsACheckOfAReference(t *testing.T) {
	for require, warns := range map[string]bool{
		"":                               true,
		"$other IN WRITABLE ticket":      true,
		"$t IN WRITABLE ticket OR $open": true,
		"$t IN WRITABLE ticket":          false,
	} {
		m := declared.Mutation{Entity: "comment", Insert: map[string]any{"ticket_id": "$t"}, Guard: "public", Require: require}
		if got := accesslint.Check(declared.All{Entities: deskEntities, Mutations: []declared.Mutation{m}}); len(got) > 0 != warns {
			t.Errorf("require %q: the warnings are %v, want any: %t", require, got, warns)
		}
	}
}

func TestRequireMustReadAnInputOfTheStatements(t *testing.T) {
	for require, warns := range map[string]bool{
		"$ticket IN WRITABLE ticket":            true,
		"$id IN WRITABLE ticket":                false,
		"$id IN WRITABLE ticket AND $pin = '7'": false,
		"$actor.role = 'admin'":                 false,
	} {
		m := declared.Mutation{SQL: []string{"UPDATE tickets SET open = 0, at = $now WHERE id = $id"}, Require: require}
		if got := accesslint.Unruled(declared.All{Entities: deskEntities, Mutations: []declared.Mutation{m}}); len(got) > 0 != warns {
			t.Errorf("require %q: the warnings are %v, want any: %t", require, got, warns)
		}
	}
}

func TestEntityForWritesAloneMustNotReturnWhatAnotherHides(t *testing.T) {
	ticket := declared.Entity{Name: "ticket", From: "tickets", Hide: []string{"secret"}}
	vote := declared.Mutation{Steps: []declared.Step{{Entity: "counter", Increment: map[string]any{"votes": 1}}}}
	for _, c := range []struct {
		counter declared.Entity
		queries []declared.Query
		warns   bool
	}{
		{warns: true},
		{counter: declared.Entity{Columns: []string{"votes"}}},
		{counter: declared.Entity{Hide: []string{"secret"}}},
		{counter: declared.Entity{Visible: "FALSE"}},
		{queries: []declared.Query{{Entity: "counter"}}},
		{queries: []declared.Query{{Entity: "ticket", Include: map[string]declared.Include{"c": {One: "counter"}}}}},
	} {
		c.counter.Name, c.counter.From = "counter", "tickets"
		cfg := declared.All{Entities: []declared.Entity{ticket, c.counter}, Queries: c.queries, Mutations: []declared.Mutation{vote}}
		if got := accesslint.ReturnedBySecondEntities(cfg); len(got) > 0 != c.warns {
			t.Errorf("%+v: the warnings are %v", c, got)
		}
	}
}
