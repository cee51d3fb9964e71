package rowguards_test

import (
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

func TestEveryMemberOfALargeRowIsCompared(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const addCrowd = `INSERT INTO members (project_id, user_id)
		WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 6000) SELECT 7, 'a' || i FROM n`
	for user, want := range map[string]string{"bob": "secret", "eve": "deleted row"} {
		t.Run(user, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				db.Exec(addCrowd)
				n := startRetaining(t, db, isMember, leaveSecrets(t, db, isMember))
				n.commitEach(db, []string{deleteSeven})
				db.Exec(equalSeven + ";" + addCrowd + ";" + addAnn + ", (7, '" + user + "', 'viewer')")
				n.wantBoth(user, want)
			})
		})
	}
}

// datedSeven gives project 7 a time of its own, since SQLite can only add a constant default.
const datedSeven = "; UPDATE projects SET created_at = '2020-01-01 10:11:12' WHERE id = 7;"

// addCreationTime gives the projects a column that the application sets, with an expression.
func addCreationTime(db *app.Database, value string) {
	db.Exec(`DROP TABLE teammates; DROP TABLE teams; DROP TABLE members; DROP TABLE projects;
		CREATE TABLE projects (id integer PRIMARY KEY, name text, org text, created_at timestamp NOT NULL);
		INSERT INTO projects VALUES (7, 'seven', 'acme', ` + value + `), (8, 'eight', 'acme', '2020-01-01 10:11:12');
		CREATE TABLE members (project_id integer, user_id text, role text, PRIMARY KEY (project_id, user_id));
		CREATE TABLE teams (id integer PRIMARY KEY, project_id integer);
		CREATE TABLE teammates (team_id integer, user_id text, PRIMARY KEY (team_id, user_id));` + addAnn)
}

func TestOnlyARealTimeOfCreationIdentifiesARow(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, c := range map[string]struct {
		prepare func(*app.Database)
		created string
		want    string
	}{
		"a constant default": {func(db *app.Database) {
			db.Exec("ALTER TABLE projects ADD created_at timestamp DEFAULT '2020-01-01 10:11:12'; UPDATE projects SET created_at = CURRENT_TIMESTAMP WHERE id = 8")
		}, "'2020-01-01 10:11:12'", "deleted row"},
		"an equal row of another time": {func(db *app.Database) { addCreationTime(db, "'2021-02-03 04:05:06'") }, "'2019-02-03 04:05:06'", "deleted row"},
		"an equal row a moment later":  {func(db *app.Database) { addCreationTime(db, "'2021-02-03 04:05:06.1'") }, "'2021-02-03 04:05:06.4'", "deleted row"},
		"the same time":                {func(db *app.Database) { addCreationTime(db, "'2021-02-03 04:05:06'") }, "'2021-02-03 04:05:06'", "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				c.prepare(db)
				opts := leaveSecrets(t, db, isMember)
				n := startRetaining(t, db, isMember, opts)
				n.commitEach(db, []string{deleteSeven, "INSERT INTO projects VALUES (7, 'seven', 'acme', " + c.created + ")", addEve})
				n.wantBoth("eve/other", c.want)
			})
		})
	}
}

func TestUpsertAfterARestartKeepsTheData(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		addCreationTime(db, "'2021-02-03 04:05:06'")
		opts := leaveSecrets(t, db, isMember)
		db.Exec(migrate)
		n := startRetaining(t, db, isMember, opts)
		// A time within two seconds of the outage would count as one in it.
		now := time.Now().UTC().Add(4 * time.Second).Format(time.DateTime)
		db.Exec("UPDATE projects SET name = 'upserted', created_at = '" + now + "' WHERE id = 7")
		n.wantBoth("ann/acme", "secret")
	})
}

func TestUpsertJustAfterAStartMayMoveTheRow(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	addCreationTime(db, "'2021-02-03 04:05:06'")
	n := startRetaining(t, db, inOrg, leaveSecrets(t, db, inOrg))
	db.Exec("UPDATE projects SET org = 'other', created_at = now() AT TIME ZONE 'UTC' + interval '2 ms' WHERE id = 7")
	n.wantRead("eve/other", objectPath, "secret")
}

const importTime = "'2021-02-03 04:05:06.789'"

func TestRoundedTimeIdentifiesNoRowOfToday(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		addCreationTime(db, "CURRENT_DATE")
		opts := leaveSecrets(t, db, inOrg)
		n := startRetaining(t, db, inOrg, opts)
		db.Exec(deleteSeven + "; INSERT INTO projects VALUES (7, 'mine', 'other', CURRENT_DATE)")
		n.wantBoth("eve/other", "deleted row")
	})
}
