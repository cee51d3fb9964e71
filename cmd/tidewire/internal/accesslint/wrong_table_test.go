package accesslint_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/accesslint"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/live/row"
)

func TestEntityOfAnotherTableThanTheForeignKey(t *testing.T) {
	tables, keys := map[string]*row.Table{}, map[row.Name][]sqlinfo.ForeignKey{}
	cfg := config.Config{Rules: []config.Rule{{Name: "sees", Args: []string{"b"}, Where: "$b IN VISIBLE board OR sees($b)"}}}
	for name, columns := range map[string]string{
		"user": "id", "profile": "id>user", "board": "id", "list": "id board_id>board", "card": "id list_id>list author>user loose",
	} {
		table := &row.Table{Name: row.Name{Table: name}, Key: []int{0}}
		for field := range strings.FieldsSeq(columns) {
			column, target, refers := strings.Cut(field, ">")
			table.Columns = append(table.Columns, row.Column{Name: column})
			if refers {
				keys[table.Name] = append(keys[table.Name], sqlinfo.ForeignKey{Columns: []string{column}, Target: row.Name{Table: target}, Targets: []string{"id"}})
			}
		}
		tables[name] = table
		cfg.Entities = append(cfg.Entities, config.Entity{Name: name, From: name})
	}
	schema := accesslint.Schema{
		Table:       func(name string) *row.Table { return tables[name] },
		ForeignKeys: func(name row.Name) []sqlinfo.ForeignKey { return keys[name] },
	}
	for rule, want := range map[string]int{
		"list_id IN VISIBLE board":       1,
		"card.list_id IN WRITABLE board": 1,
		"list_id NOT IN VISIBLE board":   1,
		"sees(list_id)":                  1,
		"list_id IN VISIBLE list":        0,
		"author IN VISIBLE profile":      0,
		"loose IN VISIBLE board":         0,
		"$list IN VISIBLE board":         0,

		"list_id IN (SELECT id FROM list l WHERE l.board_id IN VISIBLE user)": 1,
		"EXISTS (SELECT 1 FROM VISIBLE list WHERE sees(outer.list_id))":       1,
		"list_id IN (SELECT id FROM list WHERE sees(board_id))":               0,
	} {
		cfg.Queries = []config.Query{{Name: "cards", Entity: "card", Visible: rule}}
		if got := accesslint.WrongTables(cfg, schema); len(got) != want {
			t.Errorf("%s: got %v, want %d warnings", rule, got, want)
		}
	}
}
