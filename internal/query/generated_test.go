package query_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// A query that reaches a limit has an admission, although that adds to its conditions.
func TestLimitsDoNotApplyToGeneratedConditions(t *testing.T) {
	number := row.Type{Kind: row.Int, Engine: row.SQLite}
	table := &row.Table{
		Name: row.Name{Schema: "main", Table: "t"}, Engine: row.SQLite, Key: []int{0},
		Columns: []row.Column{{Name: "id", Type: number}, {Name: "up", Type: number}},
	}
	var inputs strings.Builder
	for i := range query.MaxParams {
		fmt.Fprintf(&inputs, "id > $p%d AND ", i)
	}
	tables := strings.Repeat("id IN (SELECT up FROM t) AND ", 32) + "TRUE"
	for name, c := range map[string]struct{ where, through, order string }{
		"tables":      {where: tables},
		"junction":    {where: tables, through: "t (up, id)"},
		"order":       {where: tables, order: "total"},
		"subqueries":  {where: strings.Repeat("id IN (SELECT up FROM t WHERE ", 8) + "TRUE" + strings.Repeat(")", 8)},
		"inputs":      {where: inputs.String() + "TRUE"},
		"comparisons": {where: strings.Repeat("id > 0 AND ", 1023) + "id > 0"},
		"parentheses": {where: strings.Repeat("(", 63) + "id > 0" + strings.Repeat(")", 63)},
		"bytes":       {where: "id > 0" + strings.Repeat(" ", 65530)},
	} {
		catalog := query.Catalog{
			Table:    func(row.Name) (*row.Table, error) { return table, nil },
			Entities: map[string]query.Visibility{"e": {From: "t"}},
		}
		children := query.Include{Many: "e", Where: c.where, Through: c.through}
		if c.through == "" {
			children.By = "up"
		}
		def := query.Definition{Name: name, Entity: "e", Order: c.order, Include: map[string]query.Include{
			"children": children, "total": {Count: "e", By: "up", Where: c.where},
		}}
		if _, err := query.CompileWith(def, table, catalog); err != nil {
			t.Error(err)
		}
		def.Order = ""
		catalog.Admission = &query.AdmissionRequest{Path: []string{"children"}, GuardReads: func(string) bool { return false }}
		for _, generated := range []bool{false, true} {
			def.Generated = generated
			if _, err := query.CompileWith(def, table, catalog); (err == nil) != generated {
				t.Errorf("%s: with Generated = %v, the admission's error is %v", name, generated, err)
			}
		}
	}
}
