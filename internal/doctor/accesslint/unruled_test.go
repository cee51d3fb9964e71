package accesslint_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/doctor/accesslint"
	"github.com/tidewire/tidewire/internal/server/config"
)

var deskEntities = []config.Entity{
	{Name: "ticket", From: "app.tickets", Visible: "owner = $actor.id"},
	{Name: "comment", From: "comments"},
	{Name: "tag", From: "tags", Write: "TRUE"},
}

func TestSQLThatWritesATableWithRulesNeedsACheck(t *testing.T) {
	vote := []string{"UPDATE tickets SET votes = votes + 1 WHERE id = $id"}
	for _, c := range []struct {
		config.Mutation
		warns bool
	}{
		{config.Mutation{SQL: vote}, true},
		{config.Mutation{SQL: []string{"DELETE FROM tags", `INSERT OR IGNORE INTO app."tickets" (id) VALUES (1)`}}, true},
		{config.Mutation{SQL: []string{"WITH gone AS (DELETE FROM ONLY tickets RETURNING id) SELECT 1"}}, true},
		{config.Mutation{SQL: vote, Require: "$id IN VISIBLE ticket"}, false},
		{config.Mutation{SQL: vote, RowSecurity: true}, true},
		{config.Mutation{SQL: vote, Unfiltered: true}, false},
		{config.Mutation{SQL: []string{"INSERT INTO comments SELECT id FROM tickets FOR UPDATE -- UPDATE tickets"}}, false},
		{config.Mutation{SQL: []string{"DELETE FROM tags"}}, false},
	} {
		if got := accesslint.Unruled(config.Config{Entities: deskEntities, Mutations: []config.Mutation{c.Mutation}}); len(got) > 0 != c.warns {
			t.Errorf("%+v: the warnings are %v, want any: %t", c.Mutation, got, c.warns)
		}
	}
}

func TestRowSecurityOfSQLStandsInOnlyForPolicies(t *testing.T) {
	for _, c := range []struct {
		entity  config.Entity
		require string
		warns   bool
	}{
		{entity: config.Entity{RowSecurity: true}},
		{entity: config.Entity{RowSecurity: true}, require: "$other = 1"},
		{entity: config.Entity{ImportedPolicies: "abc", Visible: "owner = $actor.id"}},
		{entity: config.Entity{RowSecurity: true, Write: "NOT locked"}, warns: true},
		{entity: config.Entity{RowSecurity: true, Write: "NOT locked"}, require: "$id IN WRITABLE ticket"},
		{entity: config.Entity{RowSecurity: true, Write: "NOT locked"}, require: "$other = 1", warns: true},
	} {
		c.entity.From = "tickets"
		m := config.Mutation{SQL: []string{"DELETE FROM tickets WHERE id = $id"}, RowSecurity: true, Require: c.require}
		if got := accesslint.Unruled(config.Config{Entities: []config.Entity{c.entity}, Mutations: []config.Mutation{m}}); len(got) > 0 != c.warns {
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
		m := config.Mutation{Entity: "comment", Insert: map[string]any{"ticket_id": "$t"}, Guard: "public", Require: require}
		if got := accesslint.Check(config.Config{Entities: deskEntities, Mutations: []config.Mutation{m}}); len(got) > 0 != warns {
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
		m := config.Mutation{SQL: []string{"UPDATE tickets SET open = 0, at = $now WHERE id = $id"}, Require: require}
		if got := accesslint.Unruled(config.Config{Entities: deskEntities, Mutations: []config.Mutation{m}}); len(got) > 0 != warns {
			t.Errorf("require %q: the warnings are %v, want any: %t", require, got, warns)
		}
	}
}

func TestEntityForWritesAloneMustNotReturnWhatAnotherHides(t *testing.T) {
	ticket := config.Entity{Name: "ticket", From: "tickets", Hide: []string{"secret"}}
	vote := config.Mutation{Steps: []config.Step{{Entity: "counter", Increment: map[string]any{"votes": 1}}}}
	for _, c := range []struct {
		counter config.Entity
		queries []config.Query
		warns   bool
	}{
		{warns: true},
		{counter: config.Entity{Columns: []string{"votes"}}},
		{counter: config.Entity{Hide: []string{"secret"}}},
		{counter: config.Entity{Visible: "FALSE"}},
		{queries: []config.Query{{Entity: "counter"}}},
		{queries: []config.Query{{Entity: "ticket", Include: map[string]config.Include{"c": {One: "counter"}}}}},
	} {
		c.counter.Name, c.counter.From = "counter", "tickets"
		cfg := config.Config{Entities: []config.Entity{ticket, c.counter}, Queries: c.queries, Mutations: []config.Mutation{vote}}
		if got := accesslint.ReturnedBySecondEntities(cfg); len(got) > 0 != c.warns {
			t.Errorf("%+v: the warnings are %v", c, got)
		}
	}
}
