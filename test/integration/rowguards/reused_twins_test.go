package rowguards_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/stream"
)

const (
	importTime = "'2021-02-03 04:05:06.789'"
	// takeSeven and swapSeven give the key 7 to the row that [addTwin] has added.
	takeSeven = "DELETE FROM projects WHERE id = 7; UPDATE projects SET id = 7 WHERE id = 9;" + takeMembers
	swapSeven = `UPDATE projects SET id = 0 WHERE id = 7; UPDATE projects SET id = 7 WHERE id = 9;
		UPDATE projects SET id = 9 WHERE id = 0; UPDATE members SET project_id = 16 - project_id`
	takeMembers = "DELETE FROM members WHERE project_id = 7; UPDATE members SET project_id = 7"
	// growLarge makes the table too large for a search without an index.
	growLarge = `INSERT INTO projects WITH RECURSIVE n(i) AS (SELECT 100 UNION ALL SELECT i + 1 FROM n WHERE i < 10200)
		SELECT i, 'other', 'third', '2019-01-01 10:11:12' FROM n`
)

// addTwin returns the statements that give eve a project from the same import as project 7.
func addTwin(name string) string {
	return "INSERT INTO projects VALUES (9, '" + name + "', 'other', " + importTime + "); INSERT INTO members VALUES (9, 'eve', 'editor');"
}

func TestRowsWithOneTimeOfCreationAreToldApartAfterAnOutage(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const (
		withheld  = "deleted row"
		index     = growLarge + "; CREATE INDEX by_time ON projects (created_at)"
		imitate   = "; UPDATE projects SET name = 'seven' WHERE id = 7"
		swapNames = imitate + "; UPDATE projects SET name = 'nine' WHERE id = 9"
	)
	twin, equalTwin := addTwin("nine"), addTwin("seven")
	for name, c := range map[string]struct{ visible, setUp, stopped, want string }{
		"another owner":             {inOrg, twin, takeSeven, withheld},
		"other members":             {isMember, twin, takeSeven, withheld},
		"under the old name":        {inOrg, twin, takeSeven + imitate, withheld},
		"a swap":                    {inOrg, twin, swapSeven, withheld},
		"a swap of equal rows":      {inOrg, equalTwin, swapSeven, withheld},
		"a swap with names":         {inOrg, twin, swapSeven + swapNames, withheld},
		"the same with members":     {isMember, twin + "UPDATE projects SET org = 'acme'", swapSeven + swapNames, withheld},
		"a move of one of two":      {inOrg, twin + "UPDATE projects SET org = 'acme'", moveSeven, "secret"},
		"a move and a rename":       {inOrg, index, moveSeven + "; ALTER TABLE projects RENAME created_at TO inserted_at", "secret"},
		"in a large table":          {inOrg, twin + growLarge, takeSeven, withheld},
		"one of very many":          {inOrg, twin + index + "; UPDATE projects SET created_at = " + importTime + " WHERE id > 9", takeSeven, withheld},
		"a move":                    {inOrg, twin, moveSeven, "secret"},
		"a move of all":             {inOrg, twin + "UPDATE projects SET org = 'acme'", "UPDATE projects SET org = 'other'", "secret"},
		"a share":                   {isMember, twin, "UPDATE projects SET name = name;" + addEve, "secret"},
		"a move in a large table":   {inOrg, twin + index, moveSeven, "secret"},
		"a move and an edit, alone": {inOrg, index, moveSeven + ";" + editSeven, "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				addCreationTime(db, importTime)
				db.Exec(c.setUp)
				opts := leaveSecrets(t, db, c.visible)
				db.Exec(c.stopped + ";" + migrate)
				startRetaining(t, db, c.visible, opts).wantBoth("eve/other", c.want)
			})
		})
	}
}

func TestTimeThatAMigrationGaveAllRowsIdentifiesNone(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, column := range map[string]string{
		"the present": "ADD created_at timestamptz DEFAULT now()",
		"NULL":        "ADD created_at timestamptz, ALTER created_at SET DEFAULT now()",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openPostgres(t)
			db.Exec("ALTER TABLE projects " + column + "; UPDATE projects SET org = 'other' WHERE id = 8")
			opts := leaveSecrets(t, db, inOrg)
			db.Exec(deleteSeven)
			db.Exec("UPDATE projects SET id = 7 WHERE id = 8")
			startRetaining(t, db, inOrg, opts).wantBoth("eve/other", "deleted row")
		})
	}
}

func TestRowsWithOneTimeOfCreationAreToldApartInTheFeed(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const (
		remove = "DELETE FROM projects WHERE id = 7;"
		rename = "INSERT INTO projects SELECT 7, name, org, created_at FROM projects WHERE id = 9; DELETE FROM projects WHERE id = 9"
		save   = remove + "INSERT INTO projects VALUES (7, 'seven', 'other', " + importTime + ")"
	)
	for name, c := range map[string]struct {
		visible, setUp string
		transactions   []string
		want           string
	}{
		"an equal row":       {isMember, addTwin("seven") + "UPDATE projects SET org = 'acme'", []string{remove, takeSeven}, "deleted row"},
		"a rename by a copy": {inOrg, addTwin("seven"), []string{remove + rename}, "deleted row"},
		"a save that moves":  {inOrg, addTwin("nine"), []string{save}, "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openPostgres(t)
			addCreationTime(db, importTime)
			db.Exec(c.setUp)
			n := startRetaining(t, db, c.visible, tidewire.Options{})
			n.keepSecrets()
			n.wantBoth("ann/acme", "secret")
			n.commitEach(db, c.transactions)
			n.wantBoth("eve/other", c.want)
		})
	}
}

func TestTimesOfALargeTableAreCountedInTheBackground(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, c := range map[string]struct{ setUp, stopped, want string }{
		"a move": {growLarge, "DELETE FROM members;" + addEve + "; UPDATE edits SET page = page;" + editSeven, "none"},
		"a swap": {addTwin("nine") + growLarge, "DELETE FROM edits;" + swapSeven, "presumed"},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				addCreationTime(db, importTime)
				db.Exec(c.setUp)
				records := addCascadingEdits(db)
				n := startDocuments(t, db, tidewire.Options{})
				n.wantGeneration("none")
				awaitRecord(t, db, records, "twins")
				n.stop()
				db.Exec(c.stopped + ";" + addAnn + ";" + migrate)
				startDocuments(t, db, tidewire.Options{}).wantGeneration(c.want)
			})
		})
	}
}

func TestRestartKeepsTheRowsThatWaitForAScan(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	addCreationTime(db, importTime)
	db.Exec(growLarge)
	store := &twinsStore{auditedStore: &auditedStore{remoteStore: newRemoteStore()}}
	start := func(database feed.Database) (n *node) {
		store.auditAfter(t, func() {
			n = startWith(t, database, tidewire.Options{Streams: store}, func(n *tidewire.Node) { declareProjects(t, n, inOrg) })
		})
		return n
	}
	n := start(scanless{&stallable{Database: db.Open(app.OpenOptions{})}})
	n.mustRequest("POST", objectPath, `{"text":"secret"}`)
	n.wantRead("ann/acme", objectPath, "secret")
	n.stop()
	if store.hasTwins.Load() {
		t.Fatal("the row has not waited for a scan")
	}
	n = start(db.Open(app.OpenOptions{}))
	testenv.Eventually(t, "a scan", store.hasTwins.Load)
	n.stop()
	db.Exec(moveSeven)
	start(db.Open(app.OpenOptions{})).wantRead("eve/other", objectPath, "secret")
}

// twinsStore notes when a record says whether its row has twins.
type twinsStore struct {
	*auditedStore
	hasTwins atomic.Bool
}

func (s *twinsStore) Append(ctx context.Context, name string, data []byte, opts stream.AppendOptions) (stream.Appended, error) {
	appended, err := s.auditedStore.Append(ctx, name, data, opts)
	if err == nil && strings.Contains(string(data), `"twins"`) {
		s.hasTwins.Store(true)
	}
	return appended, err
}

// scanless is a database in which each scan for twins fails.
type scanless struct{ *stallable }

type scanlessSnapshot struct{ feed.Snapshot }

func (d scanless) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	return d.stallable.Read(ctx, func(s feed.Snapshot) error { return f(scanlessSnapshot{s}) })
}

func (s scanlessSnapshot) Select(ctx context.Context, q feed.Select) ([]row.Row, error) {
	if strings.Contains(q.SQL, "HAVING count(*) = 1") {
		return nil, errors.New("the connection was lost")
	}
	return s.Snapshot.Select(ctx, q)
}

func TestFeedKeepsTheTwinsOfARowUpToDate(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const share = "DELETE FROM members; UPDATE edits SET page = page;" + editSeven + ";" + addEve
	for name, c := range map[string]struct{ setUp, running, stopped, want string }{
		"a later twin":     {editSeven, addTwin("nine"), takeSeven, "presumed"},
		"in a large table": {growLarge, addTwin("nine"), takeSeven, "presumed"},
		"a rewritten time": {editSeven, "UPDATE projects SET created_at = '2018-01-01 10:11:12' WHERE id = 7", share, "none"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openPostgres(t)
			addCreationTime(db, importTime)
			db.Exec(c.setUp)
			records := addCascadingEdits(db)
			n := startDocuments(t, db, tidewire.Options{})
			n.wantGeneration("none")
			awaitRecord(t, db, records, "twins")
			recorded := func() string { return fmt.Sprint(db.Rows("SELECT record::json ->> 'twins' FROM " + records)) }
			before := recorded()
			db.Exec(c.running)
			testenv.Eventually(t, "another search", func() bool { return recorded() != before })
			n.stop()
			db.Exec(c.stopped + ";" + addAnn)
			startDocuments(t, db, tidewire.Options{}).wantGeneration(c.want)
		})
	}
}

func TestTimeOfCreationOutlastsAChangeOfItsType(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	addCreationTime(db, importTime)
	opts := leaveSecrets(t, db, inOrg)
	db.Exec(moveSeven + "; ALTER TABLE projects ALTER created_at TYPE timestamptz USING created_at AT TIME ZONE 'UTC'")
	startRetaining(t, db, inOrg, opts).wantBoth("eve/other", "secret")
}

func TestOlderRowGetsNothingOfAnUnreadWrite(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, opts := openPostgres(t), tidewire.Options{Streams: newRemoteStore()}
	addCreationTime(db, "'2022-02-03 04:05:06'")
	db.Exec(addTwin("nine"))
	n := startRetaining(t, db, inOrg, opts)
	defer n.feed.stallReads()()
	n.mustRequest("POST", objectPath, `{"text":"secret"}`)
	n.stop()
	db.Exec(takeSeven)
	startRetaining(t, db, inOrg, opts).wantRead("eve/other", objectPath, "deleted row")
}

func TestRoundedTimeIdentifiesNoRowOfToday(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		addCreationTime(db, "CURRENT_DATE")
		opts := leaveSecrets(t, db, inOrg)
		db.Exec(deleteSeven + "; INSERT INTO projects VALUES (7, 'mine', 'other', CURRENT_DATE);" + migrate)
		startRetaining(t, db, inOrg, opts).wantBoth("eve/other", "deleted row")
	})
}

func TestAdviceNamesWhatATimeOfCreationLacks(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		addCreationTime(db, importTime)
		opened := db.Open(app.OpenOptions{})
		table := must(opened.Table(t.Context(), row.ParseName(opened.Engine(), "projects")))
		for _, step := range []struct{ statement, want string }{
			{editSeven, ""},
			{growLarge, "index its column created_at"},
			{"CREATE INDEX by_time ON projects (created_at)", ""},
			{"UPDATE projects SET created_at = " + importTime + " WHERE id > 8", "give different past times to the rows that share one created_at"},
		} {
			db.Exec(step.statement)
			if got := rowguard.TimeAdvice(t.Context(), opened, table, []string{"name"}); got != step.want {
				t.Errorf("after %s: got %q, want %q", step.statement, got, step.want)
			}
		}
		const want = "remove created_at from writable"
		if got := rowguard.TimeAdvice(t.Context(), opened, table, []string{"created_at"}); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestOneScanCountsAWholeBatchOfTimes(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		addCreationTime(db, importTime)
		db.Exec(growLarge + ";" + addTwin("nine"))
		opened := db.Open(app.OpenOptions{})
		table := must(opened.Table(t.Context(), row.ParseName(opened.Engine(), "projects")))
		column := table.Column("created_at")
		check(t, opened.Read(t.Context(), func(s feed.Snapshot) error {
			var times []row.Value
			for _, r := range must(rowscan.AtBothEnds(t.Context(), s, table, column, 2000)) {
				times = append(times, r[0])
			}
			unique, err := rowscan.UniqueValues(t.Context(), s, table, column, times)
			if len(unique) != 1 || !strings.HasPrefix(string(row.AppendText(nil, unique[0][0])), "2020") {
				t.Errorf("got %v, want only the time of project 8", unique)
			}
			return err
		}))
	})
}
