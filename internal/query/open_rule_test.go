package query_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// A restricted result pays for revocations, of which an open table has none.
func TestRuleThatIsOnlyTrueRestrictsNothing(t *testing.T) {
	t.Parallel()
	text := row.Type{Kind: row.Text, Engine: row.SQLite}
	users := &row.Table{
		Name: row.Name{Schema: "main", Table: "users"}, Engine: row.SQLite, Key: []int{0},
		Columns: []row.Column{{Name: "id", Type: text}, {Name: "boss", Type: text}},
	}
	for rule, want := range map[string]bool{
		"": false, "TRUE": false, " true\n": false, "FALSE": true, "TRUE AND id = $actor.id": true,
	} {
		catalog := query.Catalog{
			Table:    func(row.Name) (*row.Table, error) { return users, nil },
			Entities: map[string]query.Visibility{"user": {From: "users", Visible: rule}},
		}
		q, err := query.CompileWith(query.Definition{
			Name: "users", Visible: rule, EntityVisible: rule,
			Include: map[string]query.Include{"chief": {One: "user", By: "boss"}},
		}, users, catalog)
		if err != nil {
			t.Fatal(err)
		}
		if got := q.Restricted; got != want {
			t.Errorf("%q restricts the query: %v, want %v", rule, got, want)
		}
		if got := q.AllNested()[0].Query.Restricted; got != want {
			t.Errorf("%q restricts the include: %v, want %v", rule, got, want)
		}
	}
}
