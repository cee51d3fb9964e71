package accesslint_test

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/node/accesslint"
	"github.com/tidewire/tidewire/internal/node/declared"
)

// schemaOf returns an entity for each table, and their schema. The first column of a table is its
// key, and "a>b" is a column with a foreign key to the id of table b.
func schemaOf(columnsByTable map[string]string) (declared.All, accesslint.Schema) {
	var cfg declared.All
	tables, keys := map[string]*row.Table{}, map[row.Name][]sqlinfo.ForeignKey{}
	for name, columns := range columnsByTable {
		table := &row.Table{Name: row.Name{Table: name}, Key: []int{0}}
		for field := range strings.FieldsSeq(columns) {
			column, target, refers := strings.Cut(field, ">")
			table.Columns = append(table.Columns, row.Column{Name: column})
			if refers {
				keys[table.Name] = append(keys[table.Name], sqlinfo.ForeignKey{Columns: []string{column}, Target: row.Name{Table: target}, Targets: []string{"id"}})
			}
		}
		tables[name] = table
		cfg.Entities = append(cfg.Entities, declared.Entity{Name: name, From: name})
	}
	return cfg, accesslint.Schema{
		Table:       func(name string) *row.Table { return tables[name] },
		ForeignKeys: func(name row.Name) []sqlinfo.ForeignKey { return keys[name] },
	}
}

func TestEntityOfAnotherTableThanTheForeignKey(t *testing.T) {
	cfg, schema := schemaOf(map[string]string{
		"user": "id", "profile": "id>user", "board": "id", "list": "id board_id>board", "card": "id list_id>list author>user loose",
	})
	cfg.Rules = []declared.Rule{{Name: "sees", Args: []string{"b"}, Where: "$b IN VISIBLE board OR sees($b)"}}
	for rule, want := range map[string]int{
		"list_id IN VISIBLE board":                           1,
		"card.list_id IN WRITABLE board":                     1,
		"list_id NOT IN VISIBLE board":                       1,
		"sees(list_id)":                                      1,
		"id IN VISIBLE list":                                 1,
		"id IN (SELECT id FROM list)":                        1,
		"EXISTS (SELECT 1 FROM list l WHERE l.id = card.id)": 1,
		"id IN VISIBLE card":                                 0,
		"id IN VISIBLE board":                                0,
		"list_id IN VISIBLE list":                            0,
		"author IN VISIBLE profile":                          0,
		"loose IN VISIBLE board":                             0,
		"$list IN VISIBLE board":                             0,

		"list_id IN (SELECT id FROM list l WHERE l.board_id IN VISIBLE user)": 1,
		"EXISTS (SELECT 1 FROM VISIBLE list WHERE sees(outer.list_id))":       1,
		"list_id IN (SELECT id FROM list WHERE sees(board_id))":               0,
	} {
		cfg.Queries = []declared.Query{{Name: "cards", Entity: "card", Visible: rule}}
		if got := accesslint.WrongTables(cfg, schema); len(got) != want {
			t.Errorf("%s: got %v, want %d warnings", rule, got, want)
		}
	}
}

func TestSlipsOfAMembershipRule(t *testing.T) {
	const wrong, unjoined = accesslint.CodeWrongTable, accesslint.CodeUnjoined
	const own = " WHERE user_id = $actor.id"
	cfg, schema := schemaOf(map[string]string{
		"user": "id team_id>team is_admin email", "profile": "id", "team": "id", "country": "id",
		"member": "id team_id>team user_id>user role", "guest": "id team_id user_id", "banned": "user_id by>user",
		"admin": "id user_id>user granted_by>user country_id>country", "board": "id team_id>team author>user loose",
	})
	cfg.Rules = []declared.Rule{
		{Name: "byID", Args: []string{"t"}, Where: "$t IN (SELECT id FROM member" + own + ")"},
		{Name: "joined", Args: []string{"t"}, Where: "EXISTS (SELECT 1 FROM member" + own + " AND team_id = $t)"},
		{Name: "anywhere", Where: "EXISTS (SELECT 1 FROM member" + own + ")"},
	}
	for _, c := range []struct{ table, rule, want string }{
		{"board", "team_id IN (SELECT id FROM member" + own + ")", wrong},
		{"board", "team_id = ANY (SELECT m.user_id FROM VISIBLE member m)", wrong},
		{"board", "team_id NOT IN (SELECT id FROM country)", wrong},
		{"board", "team_id IN (SELECT team_id FROM member UNION SELECT id FROM guest)", wrong},
		{"board", "id IN (SELECT id FROM board b WHERE byID(b.team_id))", wrong},
		{"team", "id IN (SELECT id FROM member" + own + ")", wrong},
		{"team", "id IN (SELECT user_id FROM member" + own + ")", wrong},
		{"board", "team_id IN (SELECT team_id FROM member" + own + ")", ""},
		{"board", "team_id IN (SELECT t.id FROM team t JOIN member m ON m.team_id = t.id" + own + ")", ""},
		{"board", "team_id IN (SELECT team_id FROM guest" + own + ")", ""},
		{"board", "author NOT IN (SELECT user_id FROM banned)", ""},
		{"board", "loose IN (SELECT id FROM member)", ""},
		{"board", "$actor.id IN (SELECT user_id FROM admin)", ""},
		{"team", "id IN (SELECT team_id FROM member" + own + ")", ""},
		{"profile", "id IN (SELECT user_id FROM member)", ""},

		{"board", "EXISTS (SELECT 1 FROM member" + own + ")", unjoined},
		{"board", "EXISTS (SELECT team_id FROM member WHERE $actor.id = user_id AND role = 'owner')", unjoined},
		{"board", "EXISTS (SELECT 1 FROM member" + own + " AND team_id = team_id)", unjoined},
		{"board", "author = $actor.id OR anywhere()", unjoined},
		{"team", "EXISTS (SELECT 1 FROM member" + own + ")", unjoined},
		{"member", "EXISTS (SELECT 1 FROM member m WHERE m.user_id = $actor.id)", unjoined},
		{"board", "EXISTS (SELECT 1 FROM member m" + own + " AND m.team_id = board.team_id)", ""},
		{"board", "EXISTS (SELECT 1 FROM member" + own + " AND team_id = outer.team_id)", ""},
		{"member", "EXISTS (SELECT 1 FROM member m WHERE m.user_id = $actor.id AND m.team_id = member.team_id)", ""},
		{"board", "joined(team_id)", ""},
		{"board", "team_id = $actor.team AND joined($actor.team)", ""},
		{"board", "EXISTS (SELECT 1 FROM member" + own + " AND team_id = 1)", ""},
		{"board", "EXISTS (SELECT 1 FROM admin" + own + ")", ""},
		{"board", "EXISTS (SELECT 1 FROM user WHERE id = $actor.id AND is_admin)", ""},
		{"board", "NOT EXISTS (SELECT 1 FROM member" + own + " AND role = 'banned')", ""},
		{"board", "NOT anywhere()", ""},
		{"country", "EXISTS (SELECT 1 FROM member" + own + ")", ""},
	} {
		cfg.Queries = []declared.Query{{Name: "q", Entity: c.table, Visible: c.rule}}
		if got := accesslint.WrongTables(cfg, schema); codesOf(got) != c.want {
			t.Errorf("%s: %s: got %v, want %q", c.table, c.rule, got, c.want)
		}
	}
	cfg.Queries = nil
	cfg.Entities = append(cfg.Entities, declared.Entity{Name: "newTeam", From: "team", Insert: "anywhere()"})
	if got := accesslint.WrongTables(cfg, schema); got != nil {
		t.Errorf("any member may found a team, but got %v", got)
	}
}
