package nest

import (
	"context"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

func tableOf(name string, columns ...string) *row.Table {
	t := &row.Table{Name: row.Name{Schema: "main", Table: name}, Engine: row.SQLite, Key: []int{0}}
	for _, column := range columns {
		t.Columns = append(t.Columns, row.Column{Name: column, Type: row.SQLiteType("INTEGER", "", false)})
	}
	return t
}

func integers(values ...int64) (r row.Row) {
	for _, v := range values {
		r = append(r, row.IntValue(v))
	}
	return r
}

// fixedSnapshot returns all rows of a table for any statement, and includes no transaction.
type fixedSnapshot map[string][]row.Row

func (s fixedSnapshot) Fence() feed.Fence    { return s }
func (fixedSnapshot) Includes(*feed.Tx) bool { return false }

func (s fixedSnapshot) Select(_ context.Context, read feed.Select) ([]row.Row, error) {
	return s[read.Table.Table], nil
}

func TestCellsAreBuiltTwiceOnlyToCatchUp(t *testing.T) {
	task, note, team := tableOf("task", "id"), tableOf("note", "id", "task", "team"), tableOf("team", "id", "person")
	tables := map[string]*row.Table{"task": task, "note": note, "team": team}
	catalog := query.Catalog{
		Table: func(name row.Name) (*row.Table, error) { return tables[name.Table], nil },
		Entities: map[string]query.Visibility{
			"note": {From: "note", Columns: []string{"id"}, Visible: "team IN (SELECT id FROM team WHERE person = 7)"},
		},
	}
	includes := map[string]query.Include{"notes": {Many: "note", By: "task"}}
	q, err := query.CompileWith(query.Definition{Name: "tasks", Include: includes}, task, catalog)
	if err != nil {
		t.Fatal(err)
	}
	bound, err := q.Bind(query.Input{Text: "{}"})
	if err != nil {
		t.Fatal(err)
	}
	parent, limits := integers(1), Limits{Rows: 10, Bytes: 1 << 20}
	snapshot := fixedSnapshot{"note": {integers(1, 1, 5)}, "team": {integers(5, 7)}}
	for _, c := range []struct {
		name   string
		missed []feed.Change
		want   string // empty if the result is outdated
	}{
		{"no change", nil, `{"id":1,"notes":[{"id":1}]}`},
		{"insert", []feed.Change{{Op: feed.Insert, Table: note, New: integers(2, 1, 5)}}, `{"id":1,"notes":[{"id":1},{"id":2}]}`},
		{"delete", []feed.Change{{Op: feed.Delete, Table: note, Old: integers(1, 1, 5)}}, `{"id":1,"notes":[]}`},
		{"revocation", []feed.Change{{Op: feed.Delete, Table: team, Old: integers(5, 7)}}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			request, err := NewRequest(bound, []row.Row{parent})
			if err != nil {
				t.Fatal(err)
			}
			draft, store := NewDraft(limits), NewStore(limits, nil, nil)
			if err := draft.Load(t.Context(), snapshot, []*Request{request}); err != nil {
				t.Fatal(err)
			}
			var since []*feed.Tx
			if c.missed != nil {
				since = append(since, &feed.Tx{Changes: c.missed})
			}
			read := draft.store.allCells()[0]
			store.Adopt(draft, since)
			if got, want := store.allCells()[0] == read, since == nil; got != want {
				t.Errorf("the cell has moved to the store: %t, want %t", got, want)
			}
			if got, want := len(draft.store.includes[q.Nested[0]].allCells()), len(since); got != want {
				t.Errorf("the draft has indexed %d cells, want %d", got, want)
			}
			update, got := request.Lease.Take(), ""
			if !update.Outdated {
				request.Tree.Stage(update)
				rendered, _ := request.Tree.Render(parent)
				got = string(rendered.JSON)
			}
			if got != c.want {
				t.Errorf("row = %q, want %q", got, c.want)
			}
			request.Lease.Close()
			if store.Cells() != 0 {
				t.Errorf("%d cells have outlived their lease", store.Cells())
			}
		})
	}
}
