package advise

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

func TestIndexesForMySQL(t *testing.T) {
	t.Parallel()
	const id, team, at, body, code, long = 0, 1, 2, 3, 4, 5
	number := row.Type{Kind: row.Int}
	table := &row.Table{Name: row.Name{Schema: "public", Table: "notes"}, Engine: row.MySQL, Key: []int{id}, Columns: []row.Column{
		{Name: "id", Type: number, NotNull: true},
		{Name: "team", Type: number},
		{Name: "at", Type: number},
		{Name: "body", Type: row.Type{Kind: row.Text, Name: "text", Collation: row.Locale}},
		{Name: "code", Type: row.Type{Kind: row.Text, Name: "varchar", Collation: row.Locale}, NotNull: true},
		{Name: strings.Repeat("x", 60), Type: number},
	}}
	newest := []row.OrderKey{{Column: at, Desc: true}, {Column: id, Desc: true}}
	for _, c := range []struct {
		name  string
		equal int
		order []row.OrderKey
		have  []int
		want  string // the end of the statement; empty for none
	}{
		{"an order", team, newest, nil, "INDEX `notes_team_at_desc_id_desc_idx` ON `notes` (`team`, `at` DESC, `id` DESC)"},
		{"an index that is read backwards", team, newest, []int{team, at, id}, ""},
		{"an index that lacks the last key", team, newest, []int{team, at, code, id}, "(`team`, `at` DESC, `id` DESC)"},
		{"a key in the order of its bytes", team, []row.OrderKey{newest[0], {Column: code, Bytes: true}}, nil, "(`team`, `at` DESC)"},
		{"NULL last", team, []row.OrderKey{{Column: at}}, []int{team, id}, ""},
		{"an order by a long text", team, []row.OrderKey{{Column: body, NullsFirst: true}}, []int{team, id}, ""},
		{"a search for a long text", body, nil, nil, "`notes_body_191_idx` ON `notes` (`body`(191))"},
		{"a long name", long, nil, nil, "x`)"},
	} {
		got := ""
		for _, index := range missing(sqlinfo.Lookup{Table: table, Equal: []int{c.equal}, Order: c.order}, [][]row.OrderKey{keysOf(c.have)}, false) {
			got += CreateIndex(table, "", keyList(table, index), false)
		}
		if !strings.HasSuffix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		if got != "" && len(strings.Split(got, "`")[1]) > maxName {
			t.Errorf("%s: the name is too long in %s", c.name, got)
		}
	}
}
