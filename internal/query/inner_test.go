package query_test

import (
	"encoding/json"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

func TestSimpleSubqueriesOverEntitiesAreDescribed(t *testing.T) {
	t.Parallel()
	integer := row.SQLiteType("INTEGER", "", false)
	tags := &row.Table{Name: row.Name{Schema: "main", Table: "tags"}, Engine: row.SQLite, Key: []int{0, 1}}
	for _, name := range []string{"note", "label", "secret"} {
		tags.Columns = append(tags.Columns, row.Column{Name: name, Type: integer})
	}
	catalog := query.Catalog{
		Table: func(n row.Name) (*row.Table, error) {
			return map[string]*row.Table{"tags": tags, "notes": notes()}[n.Table], nil
		},
		Entities: map[string]query.Visibility{"tag": {From: "tags", Hide: []string{"secret"}, Visible: "secret = 1"}},
	}
	const (
		joined   = `[{"of":"tag","key":["note","label"],"on":{"note":"id"}`
		filtered = joined + `,"where":{"engine":"sqlite","columns":{"label":{"type":"int","affinity":"integer"}},` +
			`"where":{"op":"and","args":[{"op":"=","column":"label","param":"label"}]}}}]`
	)
	for where, want := range map[string]string{
		"id IN (SELECT note FROM tags)":                                      joined + "}]",
		"id NOT IN (SELECT note FROM VISIBLE tag)":                           joined + "}]",
		"id IN (SELECT note FROM tags WHERE label = $label)":                 filtered,
		"EXISTS (SELECT 1 FROM tags WHERE note = id AND label = $label)":     filtered,
		"id IN (SELECT note FROM tags WHERE label = 7)":                      "",
		"id IN (SELECT note FROM tags WHERE label IN (7, $label))":           "",
		"id IN (SELECT note FROM tags WHERE secret = $label)":                "",
		"id IN (SELECT note FROM tags WHERE label > n)":                      "",
		"id IN (SELECT note FROM tags WHERE coalesce(label, 1) = $label)":    "",
		"id IN (SELECT note FROM tags WHERE label IN (SELECT n FROM notes))": "",
		"id IN (SELECT note FROM tags JOIN notes m ON m.n = label)":          "",
		"id IN (SELECT m.n FROM notes m)":                                    "",
		"EXISTS (SELECT 1 FROM tags WHERE label = $label)":                   "",
	} {
		q, err := query.CompileWith(query.Definition{Name: "q", Where: where}, notes(), catalog)
		if err != nil {
			t.Errorf("%s: %v", where, err)
			continue
		}
		text, err := json.Marshal(q.Predicate().Where)
		if err != nil {
			t.Fatal(err)
		}
		var got struct{ Inner json.RawMessage }
		if err := json.Unmarshal(text, &got); err != nil {
			t.Fatal(err)
		}
		if string(got.Inner) != want {
			t.Errorf("%s: inner = %s, want %s", where, got.Inner, want)
		}
	}
}
