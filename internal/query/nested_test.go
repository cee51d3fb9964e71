package query

import (
	"slices"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
)

func TestAnotherParentGetsTheArgumentsOfItsOwnStatement(t *testing.T) {
	integer, text := row.Type{Kind: row.Int, Name: "integer"}, row.Type{Kind: row.Text, Name: "text"}
	catalog := Catalog{
		Table: func(name row.Name) (*row.Table, error) {
			columns := []row.Column{
				{Name: "id", Type: integer, NotNull: true},
				{Name: "issue", Type: integer},
				{Name: "seen", Type: integer},
				{Name: "title", Type: text},
			}
			return &row.Table{Name: name, Engine: row.PostgreSQL, Key: []int{0}, Columns: columns}, nil
		},
		Entities: map[string]Visibility{"note": {From: "note", Visible: "seen <> $actor.id"}},
	}
	parents := []row.Row{
		{row.IntValue(1), {}, row.IntValue(5), row.TextValue("a")},
		{row.IntValue(2), {}, {}, row.TextValue(`"b", \{c}`)},
		{row.IntValue(-3), {}, row.IntValue(0), {}},
	}
	for _, c := range []struct {
		where  string
		reused bool
	}{
		{"", true},
		{"id > parent.seen", true},
		{"title = parent.title OR seen = parent.id", true},
		{"id IN (parent.seen, 7)", true},
		{"parent.seen IS NULL OR id > parent.seen", false},
		{"title LIKE parent.title", false},
	} {
		t.Run(c.where, func(t *testing.T) {
			include := Include{Count: "note", By: "issue", Where: c.where}
			def := Definition{Name: "issues", From: "issue", Include: map[string]Include{"notes": include}}
			table, _ := catalog.Table(row.Name{Schema: "public", Table: "issue"})
			q, err := CompileWith(def, table, catalog)
			if err != nil {
				t.Fatal(err)
			}
			in, err := q.Input(nil, []byte(`{"id":9}`))
			if err != nil {
				t.Fatal(err)
			}
			n, root := q.Nested[0], &Bound{Input: in}
			for _, bind := range []func(*Bound, row.Row) (*Bound, error){n.Bind, n.BindTotal} {
				var written []Many
				for _, parent := range parents {
					b, err := bind(root, parent)
					if err != nil {
						t.Fatal(err)
					}
					m, _ := b.Many(10)
					written = append(written, m)
				}
				for i, want := range written {
					args, ok := n.ArgsFor(written[0], parents[i])
					if ok != c.reused {
						t.Errorf("parent %d reuses the statement: %t, want %t", i, ok, c.reused)
					}
					if ok && (want.SQL != written[0].SQL || !slices.Equal(args, want.Args)) {
						t.Errorf("parent %d gets %q for %s, want %q for %s", i, args, written[0].SQL, want.Args, want.SQL)
					}
				}
			}
		})
	}
}
