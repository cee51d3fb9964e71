package relations_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// readTogether reads a query for several actors in one snapshot, and so on one connection.
func (db *database) readTogether(q *query.Query, actors ...string) (results [][]row.Row) {
	db.t.Helper()
	check(db.t, db.Read(db.t.Context(), func(s feed.Snapshot) error {
		for _, actor := range actors {
			read := bind(q, "", actor).SQL(query.Read{})
			rows, err := s.Select(db.t.Context(), feed.Select{Table: q.Table, SQL: read.SQL, Args: read.Args})
			if err != nil {
				return err
			}
			results = append(results, rows)
		}
		return nil
	}))
	return results
}

// Bob has blocked somebody, so NOT IN hides the comment without an author from him alone.
func TestMySQLForgetsTheSubqueryOfAnotherActor(t *testing.T) {
	db := openMySQL(t, `CREATE TABLE comments (id integer PRIMARY KEY, author text, n integer);
		CREATE TABLE blocks (id integer PRIMARY KEY, owner text, blocked text, n integer);
		INSERT INTO comments VALUES (1, NULL, NULL), (2, 'cy', 3), (3, 'di', 4);
		INSERT INTO blocks VALUES (1, 'bob', 'cy', 3)`)
	catalog := start(db).Catalog(t.Context()).Catalog
	const ann, bob, blocks = `{"id":"ann"}`, `{"id":"bob"}`, " FROM blocks WHERE owner = $actor.id)"
	for rule, want := range map[string][2]string{
		"author NOT IN (SELECT blocked" + blocks:               {"1 2 3", "3"},
		"n NOT IN (SELECT n" + blocks:                          {"1 2 3", "3"},
		"NOT (lower(author) IN (SELECT blocked" + blocks + ")": {"1 2 3", "3"},
		"$actor.team NOT IN (SELECT n" + blocks:                {"1 2 3", ""},
	} {
		def := query.Definition{Name: "comments", Visible: rule}
		q := must(query.CompileWith(def, db.table("comments"), catalog))
		for i, rows := range db.readTogether(q, ann, bob, ann, bob) {
			if got := ids(rows); got != want[i%2] {
				t.Errorf("%s, read %d: got %q, want %q", rule, i+1, got, want[i%2])
			}
		}
	}
}

// InnoDB overwrites an entry of an index with one that its collation finds equal.
func TestMySQLSnapshotsIgnoreAnUncommittedSpelling(t *testing.T) {
	db := openMySQL(t, `CREATE TABLE members (id integer PRIMARY KEY, uid text, team integer, KEY (uid));
		INSERT INTO members VALUES (1, 'bob', 1), (2, 'ann', 1), (3, 'cy', 2), (4, 'di', 2)`)
	tx := must(db.application.SQL.Begin())
	defer func() { _ = tx.Rollback() }()
	must(tx.Exec("UPDATE members SET uid = 'BOB' WHERE id = 1"))
	def := query.Definition{Name: "members", Visible: "uid = $actor.id"}
	results := db.readTogether(must(query.Compile(def, db.table("members"))), `{"id":"bob"}`, `{"id":"BOB"}`)
	if old, pending := ids(results[0]), ids(results[1]); old != "1" || pending != "" {
		t.Errorf("got %q for the old spelling and %q for the new one, want 1 and none", old, pending)
	}
}
