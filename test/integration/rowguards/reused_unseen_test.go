package rowguards_test

import (
	"fmt"
	"net/http"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
)

const (
	migrate    = "ALTER TABLE projects ADD COLUMN color text"
	equalSeven = "INSERT INTO projects VALUES (7, 'seven', 'acme')"
	moveSeven  = "UPDATE projects SET org = 'other' WHERE id = 7"
	editSeven  = "UPDATE projects SET name = 'edited' WHERE id = 7"
	addAnn     = "INSERT INTO members VALUES (7, 'ann', 'editor')"
	addEve     = "INSERT INTO members VALUES (7, 'eve', 'editor')"
)

func (n *node) commitEach(db *app.Database, transactions []string) {
	for _, statements := range transactions {
		db.Exec(statements)
		n.catchUp()
	}
}

func TestDeletionAndInsertBeforeAMigrationCountAsASave(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, c := range map[string]struct {
		visible        string
		stopped, later []string
		user, want     string
	}{
		"another tenant":    {inOrg, []string{deleteSeven, foreignSeven}, nil, "eve/other", "deleted row"},
		"and then an edit":  {inOrg, []string{deleteSeven, foreignSeven}, []string{editSeven}, "eve/other", "deleted row"},
		"other members":     {isMember, []string{deleteSeven, equalSeven, addEve}, nil, "eve/other", "deleted row"},
		"a further member":  {isMember, []string{deleteSeven, equalSeven, addAnn, addEve}, nil, "eve/other", "secret"},
		"members come late": {isMember, []string{deleteSeven, equalSeven}, []string{editSeven, addEve}, "eve/other", "deleted row"},
		"an edit":           {inOrg, []string{editSeven}, nil, "ann/acme", "secret"},
		"an edit, a member": {isMember, []string{editSeven, "DELETE FROM members WHERE user_id = 'bob'"}, nil, "ann/acme", "secret"},
		"an undo":           {isMember, []string{deleteSeven, equalSeven, addAnn}, nil, "ann/acme", "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openSQLite(t)
			opts := leaveSecrets(t, db, c.visible)
			for _, statements := range append(c.stopped, migrate) {
				db.Exec(statements)
			}
			n := startRetaining(t, db, c.visible, opts)
			n.commitEach(db, c.later)
			n.wantBoth(c.user, c.want)
			n.wantBoth(backendKey, "secret")
			n.stop()
			startRetaining(t, db, c.visible, opts).wantBoth(c.user, c.want)
		})
	}
}

func TestEqualRowIsNoUndoIfItsMembersComeLater(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for user, c := range map[string]struct{ add, want string }{"ann/acme": {addAnn, "secret"}, "eve/other": {addEve, "deleted row"}} {
		t.Run(user, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				n := startRetaining(t, db, isMember, tidewire.Options{})
				n.keepSecrets()
				n.wantBoth("ann/acme", "secret")
				n.commitEach(db, []string{"DELETE FROM members", deleteSeven, equalSeven, c.add})
				n.wantBoth(user, c.want)
			})
		})
	}
}

func TestMigrationHidesNoReuseOfADocument(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openSQLite(t)
	db.Exec(editsTable + ";" + secretEdit)
	n := startDocuments(t, db, tidewire.Options{})
	n.wantDocument("ann", http.StatusOK, "secret")
	awaitRowIn(t, db, "_tidewire_leftovers")
	n.stop()
	must(db.SQL.Exec(reuseSeven))
	db.Exec(migrate)
	startDocuments(t, db, tidewire.Options{}).wantDocument("eve", http.StatusForbidden, "deleted row")
}

func TestMembershipsOfAPolicyShowAReuse(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const member = "SELECT 1 FROM members WHERE project_id = %s AND user_id = current_setting('request.jwt.claims', true)::json ->> 'sub'"
	for name, policy := range map[string]string{"translated": "EXISTS (" + fmt.Sprintf(member, "id") + ")", "evaluated": "is_member(id)"} {
		t.Run(name, func(t *testing.T) {
			db := openPostgres(t)
			createReader.Do(func() { db.Exec("CREATE ROLE reader") })
			db.Exec(`CREATE FUNCTION is_member(p integer) RETURNS boolean STABLE LANGUAGE plpgsql
					AS $$ DECLARE n integer; BEGIN FOR n IN ` + fmt.Sprintf(member, "p") + ` LOOP RETURN true; END LOOP; RETURN false; END $$;
				ALTER TABLE projects ENABLE ROW LEVEL SECURITY; CREATE POLICY reads ON projects USING (` + policy + `);
				GRANT SELECT ON projects, members TO reader`)
			opts := tidewire.Options{Streams: newRemoteStore(), RowSecurity: tidewire.RowSecurity{Role: "reader", AnonymousRole: "reader"}}
			start := func() *node {
				return startWith(t, db.Open(app.OpenOptions{}), opts, func(n *tidewire.Node) {
					check(t,
						n.Entity(tidewire.Entity{Name: "project", From: "projects", RowSecurity: true}),
						n.Object("project.{id}", tidewire.ObjectOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "project"}}))
				})
			}
			n := start()
			n.mustRequest("POST", objectPath, `{"text":"secret"}`)
			n.wantRead("ann/acme", objectPath, "secret")
			n.stop()
			db.Exec(editSeven + "; UPDATE members SET role = role")
			n = start()
			n.wantRead("ann/acme", objectPath, "secret")
			db.Exec(deleteSeven)
			db.Exec(equalSeven + ";" + editSeven)
			db.Exec(addEve)
			n.wantRead("eve/other", objectPath, "deleted row")
		})
	}
}

// PostgreSQL reports only the id of such a membership when it is deleted.
func TestRemovedMemberCannotRecreateTheRow(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	db.Exec("ALTER TABLE members DROP CONSTRAINT members_pkey, ADD id serial PRIMARY KEY;" + addEve)
	n := startRetaining(t, db, isMember, tidewire.Options{})
	n.keepSecrets()
	n.wantBoth("eve/other", "secret")
	n.commitEach(db, []string{"DELETE FROM members WHERE user_id = 'eve'"})
	n.wantBoth("ann/acme", "secret")
	n.commitEach(db, []string{deleteSeven, equalSeven, addEve})
	n.wantBoth("eve/other", "deleted row")
}

func TestNewTimeOfCreationHidesNoReuse(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for user, c := range map[string]struct{ statements, want string }{
		"ann/acme":  {editSeven + "; UPDATE members SET role = role", "secret"},
		"eve/other": {deleteSeven + ";" + equalSeven + ";" + addEve, "deleted row"},
	} {
		t.Run(user, func(t *testing.T) {
			t.Parallel()
			db := openSQLite(t)
			opts := leaveSecrets(t, db, isMember)
			db.Exec(c.statements)
			db.Exec("ALTER TABLE projects ADD COLUMN created_at timestamptz DEFAULT '2020-01-01 00:00:00'")
			startRetaining(t, db, isMember, opts).wantBoth(user, c.want)
		})
	}
}

func TestRowThatIsDeletedBeforeItHasARecordKeepsItsDataFromOthers(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		opts := tidewire.Options{Streams: stream.NewMemory(stream.MemoryOptions{})}
		db.Exec(deleteSeven)
		n := startRetaining(t, db, isMember, opts)
		resume := n.feed.stall()
		defer resume()
		db.Exec("UPDATE projects SET name = 'stalled'")
		db.Exec(equalSeven)
		must(opts.Streams.Append(t.Context(), object.LogName("project.7"), []byte("secret"), stream.AppendOptions{}))
		db.Exec(deleteSeven)
		db.Exec(equalSeven)
		db.Exec(addEve)
		resume()
		n.wantRead("eve/other", objectPath, "deleted row")
	})
}
