package sqldialect_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"go.uber.org/goleak"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(testenv.M{M: m}) }

// subject is a dialect with a database of its kind.
type subject struct {
	*sqldialect.Dialect
	*app.Database
	latest sqldialect.Latest
}

// onDialects runs a test for each kind of database, after statements that all kinds accept.
func onDialects(t *testing.T, schema string, test func(*testing.T, subject)) {
	t.Parallel()
	app.OnDatabases(t, func(t *testing.T, db *app.Database) {
		db.Exec(schema)
		adapter := db.Open(app.OpenOptions{})
		test(t, subject{sqldialect.Of(adapter.Engine()), db, sqldialect.Latest{DB: adapter}})
	})
}

func (s subject) name(table string) row.Name { return row.ParseName(s.latest.DB.Engine(), table) }

func (s subject) describe(t *testing.T, table string) *row.Table {
	t.Helper()
	described, err := s.latest.DB.Table(t.Context(), s.name(table))
	if err != nil {
		t.Fatal(err)
	}
	return described
}

// forKind returns the part of a test that differs between databases. A new kind must bring its own.
func forKind[T any](t *testing.T, s subject, parts map[app.Kind]T) T {
	t.Helper()
	part, found := parts[s.Kind]
	if !found {
		t.Fatalf("the test has no case for %s", s.Kind)
	}
	return part
}

func wantSame(t *testing.T, what string, got any, err error, want any, options ...gocmp.Option) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	if diff := gocmp.Diff(want, got, append(options, cmpopts.EquateEmpty())...); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func columns(names ...string) (all []sqlinfo.IndexColumn) {
	for _, name := range names {
		all = append(all, sqlinfo.IndexColumn{Name: name})
	}
	return all
}

func TestIndexes(t *testing.T) {
	const schema = `CREATE TABLE "Items" (a int, b text, "C d" text);
		CREATE INDEX plain ON "Items" (b, a);
		CREATE UNIQUE INDEX pair ON "Items" ("C d", a DESC);
		CREATE UNIQUE INDEX computed ON "Items" (a, lower(b));
		CREATE UNIQUE INDEX "Some" ON "Items" (b) WHERE a > 1 /* where */;
		CREATE TABLE others (a int); CREATE UNIQUE INDEX of_others ON others (a)`
	onDialects(t, schema, func(t *testing.T, s subject) {
		partial := sqlinfo.Index{Name: "Some", Table: s.name("Items"), Columns: columns("b"), Unique: true, Partial: true}
		want := []sqlinfo.Index{
			partial,
			{Name: "plain", Columns: columns("b", "a")},
			{Name: "pair", Columns: columns("C d", "a"), Unique: true},
			{Name: "computed", Columns: columns("a", ""), Unique: true},
		}
		want = append(want, forKind(t, s, map[app.Kind]func() []sqlinfo.Index{
			app.Postgres: func() []sqlinfo.Index {
				s.Exec(`CREATE UNIQUE INDEX covering ON "Items" (a) INCLUDE (b);
					ALTER TABLE "Items" ADD CONSTRAINT late UNIQUE (a) DEFERRABLE;
					INSERT INTO "Items" VALUES (0, 'same'), (1, 'same')`)
				if _, err := s.SQL.Exec(`CREATE UNIQUE INDEX CONCURRENTLY failed ON "Items" (b)`); err == nil {
					t.Fatal("an index over duplicates was built")
				}
				return []sqlinfo.Index{
					{Name: "covering", Columns: columns("a"), Unique: true},
					{Name: "late", Columns: columns("a"), Unique: true, Deferrable: true},
					{Name: "failed", Columns: columns("b"), Unique: true, Invalid: true},
				}
			},
			app.SQLite: func() []sqlinfo.Index {
				s.Exec(`CREATE UNIQUE INDEX folded ON "Items" (a, b COLLATE NoCase)`)
				folded := []sqlinfo.IndexColumn{{Name: "a"}, {Name: "b", Collation: row.NoCase.String()}}
				return []sqlinfo.Index{{Name: "folded", Columns: folded, Unique: true}}
			},
		})()...)
		for i := range want {
			want[i].Table = s.name("Items")
		}
		inAnyOrder := cmpopts.SortSlices(func(a, b sqlinfo.Index) int { return cmp.Compare(a.Name, b.Name) })
		got, err := s.Indexes(t.Context(), s.latest, s.name("Items"))
		wantSame(t, "Indexes", got, err, want, inAnyOrder)

		want = slices.DeleteFunc(want, func(x sqlinfo.Index) bool { return !x.Unique })
		want = append(want, sqlinfo.Index{Name: "of_others", Table: s.name("others"), Columns: columns("a"), Unique: true})
		got, err = s.UniqueIndexes(t.Context(), s.latest)
		got = slices.DeleteFunc(got, func(x sqlinfo.Index) bool { return x.Table != s.name("Items") && x.Table != s.name("others") })
		wantSame(t, "UniqueIndexes", got, err, want, inAnyOrder)

		predicate, err := s.Predicate(t.Context(), s.latest, partial)
		predicate.SQL = strings.Trim(predicate.SQL, " ()")
		mayLock := forKind(t, s, map[app.Kind]bool{app.Postgres: true, app.SQLite: false})
		wantSame(t, "Predicate", predicate, err, sqldialect.Predicate{SQL: "a > 1", MayLock: mayLock})
		s.Exec(`DROP INDEX "Some"`)
		if _, err := s.Predicate(t.Context(), s.latest, partial); err == nil {
			t.Error("a dropped index has a predicate")
		}
	})
}

func TestForeignKeys(t *testing.T) {
	const schema = `CREATE TABLE projects (org int, slug text, code text, PRIMARY KEY (slug, org));
		CREATE UNIQUE INDEX codes ON projects (code);
		CREATE UNIQUE INDEX some_orgs ON projects (org) WHERE code IS NULL;
		CREATE TABLE tasks (id int PRIMARY KEY, o int, s text, FOREIGN KEY (s, o) REFERENCES Projects);
		CREATE TABLE notes (project text REFERENCES projects (CODE), task int REFERENCES tasks);
		CREATE TABLE unasked (task int REFERENCES tasks)`
	onDialects(t, schema, func(t *testing.T, s subject) {
		enforced := forKind(t, s, map[app.Kind]bool{app.Postgres: true, app.SQLite: false})
		want := map[row.Name][]sqlinfo.ForeignKey{
			s.name("tasks"): {{Columns: []string{"s", "o"}, Target: s.name("projects"), Targets: []string{"slug", "org"}, Enforced: enforced}},
			s.name("notes"): {
				{Columns: []string{"project"}, Target: s.name("projects"), Targets: []string{"code"}, Enforced: enforced},
				{Columns: []string{"task"}, Target: s.name("tasks"), Targets: []string{"id"}, Enforced: enforced},
			},
		}
		names := []row.Name{s.name("tasks"), s.name("notes"), s.name("projects"), s.name("missing")}
		got, err := s.ForeignKeys(t.Context(), s.latest, names)
		wantSame(t, "ForeignKeys", got, err, want, cmpopts.IgnoreFields(sqlinfo.ForeignKey{}, "TargetKeys"),
			cmpopts.SortSlices(func(a, b sqlinfo.ForeignKey) bool { return a.Columns[0] < b.Columns[0] }))

		forKind(t, s, map[app.Kind]func(){
			app.Postgres: func() {
				s.Exec("ALTER TABLE projects ADD FOREIGN KEY (org) REFERENCES tasks NOT VALID")
				got, err := s.ForeignKeys(t.Context(), s.latest, []row.Name{s.name("projects")})
				wantSame(t, "an unchecked key", got[s.name("projects")], err,
					[]sqlinfo.ForeignKey{{Columns: []string{"org"}, Target: s.name("tasks"), Targets: []string{"id"}}})
			},
			app.SQLite: func() {
				var keys [][]sqlinfo.IndexColumn
				for _, x := range got[s.name("tasks")][0].TargetKeys {
					keys = append(keys, x.Columns)
				}
				wantSame(t, "TargetKeys", keys, nil, [][]sqlinfo.IndexColumn{columns("code"), columns("slug", "org")})
			},
		})()
	})
}

func TestTriggers(t *testing.T) {
	type triggers struct {
		sql  string
		want []sqldialect.Trigger
	}
	onDialects(t, "CREATE TABLE log (n int)", func(t *testing.T, s subject) {
		c := forKind(t, s, map[app.Kind]triggers{
			app.Postgres: {
				`CREATE TABLE items (id int PRIMARY KEY, n int) PARTITION BY HASH (id);
				CREATE TABLE part PARTITION OF items FOR VALUES WITH (MODULUS 1, REMAINDER 0);
				CREATE TABLE refers (item int REFERENCES items);
				CREATE FUNCTION keeps() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
				CREATE FUNCTION updates() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN UPDATE items SET n = 1; RETURN NULL; END';
				CREATE TRIGGER a BEFORE UPDATE ON items FOR EACH ROW EXECUTE FUNCTION keeps();
				CREATE TRIGGER b AFTER INSERT ON items FOR EACH STATEMENT EXECUTE FUNCTION updates();
				CREATE TRIGGER c BEFORE INSERT ON part FOR EACH ROW EXECUTE FUNCTION keeps();
				CREATE TRIGGER d AFTER DELETE ON part FOR EACH ROW EXECUTE FUNCTION keeps();
				ALTER TABLE part DISABLE TRIGGER d;
				CREATE RULE e AS ON UPDATE TO items DO ALSO INSERT INTO log VALUES (1)`,
				[]sqldialect.Trigger{
					{Name: "a", OnUpdate: true, ReplacesRow: true, Readable: true},
					{Name: "a", OnUpdate: true, ReplacesRow: true},
					{Name: "b", OnInsert: true, PerStatement: true, UpdatesTable: true},
					{Name: "c", OnInsert: true, OnUpdate: true, ReplacesRow: true, FillsInserts: true},
					{Name: "d", Disabled: true},
					{Name: "e", OnUpdate: true, PerStatement: true, ReplacesRow: true},
				},
			},
			app.SQLite: {
				`CREATE TABLE items (id int NOT NULL PRIMARY KEY, n int);
				CREATE TRIGGER b AFTER INSERT ON Items BEGIN UPDATE items SET n = 1; END;
				CREATE TRIGGER a BEFORE UPDATE ON items BEGIN INSERT INTO log VALUES (1); END;
				CREATE TRIGGER c BEFORE INSERT ON items BEGIN SELECT RAISE(ABORT, 'no'); END;
				CREATE TRIGGER d AFTER INSERT ON log BEGIN UPDATE items SET n = 2; END`,
				[]sqldialect.Trigger{{Name: "a", OnUpdate: true, UpdatesTable: true}, {Name: "b", OnInsert: true, UpdatesTable: true}},
			},
		})
		s.Exec(c.sql)
		got, err := s.Triggers(t.Context(), s.latest, s.describe(t, "items").Name)
		if !slices.IsSortedFunc(got, func(a, b sqldialect.Trigger) int { return cmp.Compare(a.Name, b.Name) }) {
			t.Errorf("the triggers are not in the order of their names: %+v", got)
		}
		wantSame(t, "Triggers", got, err, c.want, cmpopts.IgnoreFields(sqldialect.Trigger{}, "Source"),
			cmpopts.SortSlices(func(a, b sqldialect.Trigger) bool {
				return a.Name < b.Name || a.Name == b.Name && a.Readable && !b.Readable
			}))
	})
}

func TestDefaults(t *testing.T) {
	const schema = `CREATE TABLE items (id integer PRIMARY KEY, n integer NOT NULL DEFAULT 7,
		luck float DEFAULT (random()), twice integer GENERATED ALWAYS AS (n * 2) STORED)`
	onDialects(t, schema, func(t *testing.T, s subject) {
		got, err := s.Defaults(t.Context(), s.latest, s.describe(t, "items"))
		wantSame(t, "Defaults", got, err, forKind(t, s, map[app.Kind][]sqldialect.Default{
			app.Postgres: {
				{Cast: "integer"},
				{SQL: "7", Cast: "integer"},
				{Varies: true, Cast: "double precision"},
				{SQL: "(n * 2)", Generated: true, Cast: "integer"},
			},
			app.SQLite: {
				{Varies: true, ReplacesNull: true},
				{SQL: "7", ReplacesNull: true},
				{SQL: "random()", Varies: true},
				{SQL: "(n * 2)", Generated: true, ReadsGenerated: true, Varies: true},
			},
		}))
	})
}

func TestKeysThatReuseOrReplace(t *testing.T) {
	type key struct {
		sql              string
		reuses, replaces bool
	}
	onDialects(t, "SELECT 1", func(t *testing.T, s subject) {
		for table, c := range forKind(t, s, map[app.Kind]map[string]key{
			app.Postgres: {"counted": {sql: "serial PRIMARY KEY"}},
			app.SQLite: {
				"counted":   {sql: "integer PRIMARY KEY AUTOINCREMENT"},
				"numbered":  {sql: "integer PRIMARY KEY /* AUTOINCREMENT */", reuses: true},
				"replacing": {sql: "text NOT NULL PRIMARY KEY ON CONFLICT REPLACE", replaces: true},
			},
		}) {
			s.Exec("CREATE TABLE " + table + " (id " + c.sql + ")")
			reuses, err := s.ReusesKeys(t.Context(), s.latest, s.describe(t, table))
			wantSame(t, "ReusesKeys of "+table, reuses, err, c.reuses)
			wantSame(t, "ReplacesRows of "+table, s.ReplacesRows(s.fingerprint(t, table)), nil, c.replaces)
		}
	})
}

func (s subject) fingerprint(t *testing.T, table string) string {
	t.Helper()
	q := s.Fingerprint(s.describe(t, table), sqldialect.FingerprintParts{Indexes: true, Written: []int{0}})
	rows, err := s.latest.Select(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	return rows[0][0].Text()
}

func TestFingerprintChangesOnlyWithItsTable(t *testing.T) {
	onDialects(t, "CREATE TABLE items (id integer PRIMARY KEY, n int)", func(t *testing.T, s subject) {
		trigger := forKind(t, s, map[app.Kind]string{
			app.Postgres: "CREATE TRIGGER a BEFORE UPDATE ON items FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()",
			app.SQLite:   "CREATE TRIGGER a BEFORE UPDATE ON items BEGIN SELECT 1; END",
		})
		for statement, changes := range map[string]bool{
			"INSERT INTO items (id) VALUES (1)":    false,
			"CREATE TABLE others (n int)":          false,
			"ALTER TABLE items ADD note text":      true,
			"CREATE UNIQUE INDEX one ON items (n)": true,
			trigger:                                true,
		} {
			before := s.fingerprint(t, "items")
			s.Exec(statement)
			wantSame(t, "a change after "+statement, s.fingerprint(t, "items") != before, nil, changes)
		}
	})
}

func TestTraitsAndSyntaxAreThoseOfTheDatabase(t *testing.T) {
	const schema = `CREATE TABLE items (id integer PRIMARY KEY, name text);
		INSERT INTO items VALUES (1, 'a'), (2, 'B'), (3, NULL)`
	onDialects(t, schema, func(t *testing.T, s subject) {
		for trait, c := range map[string]struct{ declared, observed bool }{
			"DynamicTypes":  {s.DynamicTypes, s.Try("UPDATE items SET name = name WHERE id = 'text'") == nil},
			"FoldsNames":    {s.FoldsNames, s.Try(`SELECT 1 FROM "ITEMS"`) == nil},
			"LikeFoldsCase": {s.LikeFoldsCase, len(s.Column("SELECT id FROM items WHERE name LIKE 'A'")) == 1},
			"NullsFirst":    {s.NullsFirst, s.Column("SELECT id FROM items ORDER BY name")[0] == "3"},
			"NamedIndexes":  {s.NamedIndexes, s.Try("CREATE INDEX ON items (name)") != nil},
			"OneWriter":     {s.OneWriter, s.ForUpdate == ""},
		} {
			wantSame(t, trait, c.declared, nil, c.observed)
		}
		for sql, want := range map[string][]string{
			"SELECT id FROM items WHERE id < 3 ORDER BY name" + s.InBytes:         {"2", "1"},
			"SELECT id FROM items WHERE name" + s.AsKey + " IN ('a', 'b', 'B ')":  {"1"},
			"SELECT id FROM (SELECT id FROM items WHERE id = 1" + s.Fence + ") i": {"1"},
			"SELECT id FROM items WHERE id = 1" + s.ForShare:                      {"1"},
			"SELECT id FROM items WHERE id = 2" + s.ForUpdate:                     {"2"},
			"SELECT id FROM items WHERE id = 3" + s.ForUpdateNoWait:               {"3"},
			"SELECT " + fmt.Sprintf(s.AsLiteral, "'O''Neil'"):                     {"'O''Neil'"},
		} {
			wantSame(t, sql, s.Column(sql), nil, want)
		}
		s.Exec("CREATE INDEX " + s.IndexOn(s.name("items"), "by_name") + " (name)")
		second := "SELECT " + s.Placeholder(2) + s.Cast("text") + " WHERE 'one' = " + s.Placeholder(1)
		rows, err := s.latest.Select(t.Context(), sqldialect.TextQuery(s.latest.DB.Engine(), row.Name{}, second, "one", "two"))
		if err != nil || len(rows) != 1 || rows[0][0].Text() != "two" {
			t.Errorf("%s = %v, %v, want the second argument", second, rows, err)
		}
	})
}
