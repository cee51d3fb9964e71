package live_test

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
)

func TestShapeNamesOnlyJunctionsThatClientsMaySee(t *testing.T) {
	t.Parallel()
	describe := func(name row.Name) (*row.Table, error) {
		table, columns := &row.Table{Name: name, Engine: row.PostgreSQL, Key: []int{0}}, []string{"id"}
		if name.Table == "links" {
			columns = append(columns, "task_id", "labelId", "secret")
		}
		for _, c := range columns {
			table.Columns = append(table.Columns, row.Column{Name: c, Type: row.Type{Kind: row.Int, Bits: 32}})
		}
		return table, nil
	}
	tasks, _ := describe(row.Name{Schema: "public", Table: "tasks"})
	type entities = map[string]query.Visibility
	links := query.Visibility{From: "links", Visible: "secret = 1", Hide: []string{"secret"}}
	for _, tt := range []struct {
		through  string
		entities entities
		want     string
	}{
		{"links", entities{}, ""},
		{"links", entities{"a": links, "b": {From: "public.links"}}, "a b"},
		{"VISIBLE b", entities{"a": links, "b": links}, "b"},
		{"links", entities{"a": {From: "other.links"}}, ""},
		{"links", entities{"a": {From: "links", Hide: []string{"labelId"}}}, ""},
		{"VISIBLE a", entities{"a": {From: "links", Columns: []string{"labelId"}}}, ""},
	} {
		tt.entities["label"] = query.Visibility{From: "labels"}
		through := tt.through + ` (TASK_ID, "labelId")`
		q, err := query.CompileWith(query.Definition{Name: "q", Include: map[string]query.Include{
			"labels": {Many: "label", Through: through}, "count": {Count: "label", Through: through},
		}}, tasks, query.Catalog{Table: describe, Entities: tt.entities})
		if err != nil {
			t.Fatal(err)
		}
		raw, err := json.Marshal(live.ShapeOf(q))
		if err != nil {
			t.Fatal(err)
		}
		rest := string(raw)
		for name := range strings.FieldsSeq(tt.want) {
			before, after, found := strings.Cut(rest, `{"of":"`+name+`","key":["id"],"parent":"task_id","related":"labelId"}`)
			if rest = before + after; !found {
				t.Errorf("%+v: no junction %s in %s", tt, name, raw)
			}
		}
		if leak := regexp.MustCompile(`links|secret|task_id|labelId`).FindString(rest); leak != "" {
			t.Errorf("%+v: %s discloses %s", tt, raw, leak)
		}
	}
}
