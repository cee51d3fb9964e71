package sqldialect_test

import (
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestMySQLIndexesAndForeignKeys(t *testing.T) {
	t.Parallel()
	db := app.NewDatabase(t, app.MySQL)
	db.Exec(`CREATE TABLE projects (org int, slug text, about text, PRIMARY KEY (slug, org), KEY plain (about, org), FULLTEXT (about));
		CREATE TABLE tasks (id int PRIMARY KEY, o int, s text, FOREIGN KEY (s, o) REFERENCES projects (slug, org));
		CREATE TABLE unasked (task int REFERENCES tasks)`)
	s := subject{sqldialect.Of(row.MySQL), db, sqldialect.Latest{DB: db.Open(app.OpenOptions{})}}
	primary := sqlinfo.Index{Name: "PRIMARY", Table: s.name("projects"), Columns: columns("slug", "org"), Unique: true}

	indexes, err := s.Indexes(t.Context(), s.latest, s.name("projects"))
	wantSame(t, "Indexes", indexes, err, []sqlinfo.Index{primary, {Name: "plain", Table: s.name("projects"), Columns: columns("about", "org")}},
		cmpopts.SortSlices(func(a, b sqlinfo.Index) bool { return a.Name < b.Name }))

	indexes, err = s.UniqueIndexes(t.Context(), s.latest)
	wantSame(t, "UniqueIndexes", indexes, err, []sqlinfo.Index{primary, {Name: "PRIMARY", Table: s.name("tasks"), Columns: columns("id"), Unique: true}})

	keys, err := s.ForeignKeys(t.Context(), s.latest, []row.Name{s.name("tasks"), s.name("projects"), s.name("missing")})
	wantSame(t, "ForeignKeys", keys, err, map[row.Name][]sqlinfo.ForeignKey{
		s.name("tasks"): {{Columns: []string{"s", "o"}, Target: s.name("projects"), Targets: []string{"slug", "org"}}},
	})
}
