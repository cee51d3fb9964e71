package rowguards_test

import (
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

// Both rows have one time of creation, as after an import, and their memberships follow their keys.
func TestRowThatTakesAKeyByAnUpdateIsAnotherRow(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const (
		schema = `ALTER TABLE projects ADD created_at timestamptz DEFAULT now();
			ALTER TABLE members DROP CONSTRAINT members_pkey, ADD serial serial PRIMARY KEY, DROP CONSTRAINT members_project_id_fkey,
				ADD FOREIGN KEY (project_id) REFERENCES projects ON UPDATE CASCADE ON DELETE CASCADE;
			INSERT INTO members VALUES (8, 'eve', 'editor')`
		give  = "UPDATE projects SET org = 'other' WHERE id = 8;"
		take  = "DELETE FROM projects WHERE id = 7; UPDATE projects SET id = 7 WHERE id = 8"
		aside = "UPDATE projects SET id = 0 WHERE id = 7;"
		swap  = aside + "UPDATE projects SET id = 7 WHERE id = 8; UPDATE projects SET id = 8 WHERE id = 0"
	)
	for name, c := range map[string]struct{ visible, transaction, user, want string }{
		"another owner":  {inOrg, give + take, "eve/other", "deleted row"},
		"the same owner": {inOrg, take, "ann/acme", "secret"},
		"other members":  {isMember, take, "eve/other", "deleted row"},
		"a swap":         {isMember, swap, "eve/other", "deleted row"},
		"there and back": {isMember, aside + "UPDATE projects SET id = 7 WHERE id = 0", "ann/acme", "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openPostgres(t)
			db.Exec(schema)
			n := startRetaining(t, db, c.visible, tidewire.Options{})
			n.keepSecrets()
			n.wantBoth("ann/acme", "secret")
			db.Exec(c.transaction)
			n.wantBoth(c.user, c.want)
		})
	}
}

func TestLargeTransactionHidesNoRowThatTakesAKey(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	db.Exec("ALTER TABLE projects ADD created_at timestamptz DEFAULT now();" + insertProjects(500))
	n := startWithSmallTransactions(t, db, storeWithOldObjects(t, 2))
	n.wantRead("ann/acme", logOf(101), "entries")
	db.Exec("UPDATE projects SET name = 'new'; DELETE FROM projects WHERE id = 101; UPDATE projects SET id = 101, org = 'other' WHERE id = 103")
	n.awaitFeed()
	n.wantRead("eve/other", logOf(101), "deleted row")
	n.wantRead("ann/acme", logOf(102), "entries")
}
