package query_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

func TestTablesOfARuleCountOnce(t *testing.T) {
	t.Parallel()
	var columns []row.Column
	for _, name := range []string{"id", "site", "level", "parent", "role"} {
		columns = append(columns, row.Column{Name: name, Type: row.Type{Kind: row.Text, Engine: row.SQLite}})
	}
	const grants = `EXISTS (SELECT 1 FROM users u JOIN teams t ON t.id = u.parent JOIN grants g ON g.parent = t.id
		WHERE u.id = $actor.id AND g.site = $site`
	const visible = "(level = 'all' AND atSite(site)) OR (level = 'lead' AND hasRole(site, 'lead')) OR hasRole(site, 'chief')"
	catalog := query.Catalog{
		Table: func(name row.Name) (*row.Table, error) {
			return &row.Table{Name: name, Engine: row.SQLite, Key: []int{0}, Columns: columns}, nil
		},
		Rules: map[string]query.Rule{
			"atSite":  {Name: "atSite", Args: []string{"site"}, Where: grants + ")"},
			"hasRole": {Name: "hasRole", Args: []string{"site", "role"}, Where: grants + " AND g.role = $role)"},
		},
		Entities: map[string]query.Visibility{
			"report": {From: "reports", Visible: visible},
			"child":  {From: "children", Visible: "parent IN VISIBLE report"},
		},
	}
	reports, _ := catalog.Table(row.Name{Schema: "main", Table: "reports"})
	const hasChild = "EXISTS (SELECT 1 FROM VISIBLE child WHERE child.parent = reports.id) AND "
	const ownTable = "id IN (SELECT parent FROM children) AND "
	for name, c := range map[string]struct{ where, want string }{
		"three children":  {strings.Repeat(hasChild, 3), ""},
		"32 tables":       {strings.Repeat(ownTable, 26), ""},
		"33 tables":       {strings.Repeat(ownTable, 27), "more than 32 tables"},
		"endless repeats": {strings.Repeat("hasRole(site, 'a') AND ", 100), "more than 288 tables"},
	} {
		def := query.Definition{Name: "q", Entity: "report", EntityVisible: visible, Where: c.where + "TRUE"}
		_, err := query.CompileWith(def, reports, catalog)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
