package rowsecurity_test

import (
	"strings"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// Signed-in users may read the titles, and anonymous ones may not.
func TestRoleFiltersOnlyByItsGrantedColumns(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "TRUE")+`UPDATE docs SET title = 'plan ' || id;
		REVOKE SELECT ON docs FROM anon; GRANT SELECT (id, team) ON docs TO anon`)
	columns := []string{"team", "title"}
	s := d.serve(docs(
		tidewire.Query{Entity: "docs", Definition: query.Definition{Name: "table", Filter: columns, Sort: columns}},
		tidewire.Query{Entity: "docs", Definition: query.Definition{Name: "total", Filter: columns, Values: map[string]string{"id": "count(*)"}}},
	))
	member, visitor := s.user(1), s.user(0)
	byTitle := object{"filter": object{"title": "plan 2"}}
	member.follow("table", byTitle).awaitOutcome("a member's filter", "2")
	member.follow("total", byTitle).awaitOutcome("a member's total", "1")
	visitor.follow("table", object{"filter": object{"team": 1}, "sort": []string{"-team"}}).awaitOutcome("a visitor's filter", "1")
	for _, r := range []*result{
		visitor.follow("table", byTitle), visitor.follow("total", byTitle), visitor.follow("table", object{"sort": []string{"title"}}),
	} {
		testenv.Eventually(t, "the refusal", r.refused)
		if r.refusal.Code != wire.CodeInputInvalid || !strings.Contains(r.refusal.Message, "not among team") {
			t.Errorf("a visitor who uses the title gets %v", r.refusal)
		}
	}
}

// A subscriber notices nothing when a migration or a new policy replaces the plan of its filter.
func TestFilterFollowsMigrationsAndPolicies(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, teams+policy("docs", "translatable(team)")+`CREATE TYPE phase AS ENUM ('draft');
		ALTER TABLE docs ADD phase phase DEFAULT 'draft'`)
	s := d.serve(docs(tidewire.Query{Entity: "docs", Definition: query.Definition{Name: "table", Filter: []string{"phase", "title"}, Sort: []string{"title"}}}))
	u := s.user(1)
	drafts := u.follow("table", object{"filter": object{"phase": "draft"}})
	drafts.awaitOutcome("the drafts", "1")

	d.exec("ALTER TYPE phase ADD VALUE 'final'")
	finals := u.follow("table", object{"filter": object{"phase": "final"}})
	finals.awaitOutcome("a filter by the new label", "")
	byTitle := u.follow("table", object{"sort": []string{"title"}})
	byTitle.awaitOutcome("the sorted documents", "1")
	d.exec("ALTER TABLE docs ADD pages int, DROP title; INSERT INTO docs VALUES (3, 1), (4, 2); UPDATE docs SET phase = 'final' WHERE id = 1")
	drafts.awaitOutcome("the drafts after a migration", "3")
	finals.awaitOutcome("the final documents", "1")

	d.exec(policy("docs", "opaque(team) OR id = 4"))
	s.plan("docs")
	drafts.awaitOutcome("the drafts under another policy", "3 4")
	testenv.Eventually(t, "the refusal of a sort by the dropped column", byTitle.refused)
	if byTitle.refusal.Code != wire.CodeInputInvalid {
		t.Errorf("a sort by the dropped column gets %v", byTitle.refusal)
	}
	if drafts.refused() || finals.refused() {
		t.Errorf("the subscriptions were refused with %v and %v", drafts.refusal, finals.refusal)
	}
}
