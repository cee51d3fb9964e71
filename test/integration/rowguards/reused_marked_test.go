package rowguards_test

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/stream"
)

const (
	undoForEve      = deleteSeven + ";" + equalSeven + ";" + addEve
	touchMembers    = "UPDATE members SET role = role"
	rewriteProjects = "ALTER TABLE projects ADD rank float DEFAULT random()"
)

// appendUnchecked commits a change, and appends while the node cannot read the members.
func (n *node) appendUnchecked(db *app.Database, change string) (resumeReads func()) {
	rowguard.LinkOf(n.Node).Guards.SetWritePatience(time.Nanosecond)
	resumeReads = n.feed.stallReads()
	n.t.Cleanup(resumeReads)
	n.commitEach(db, []string{change})
	n.mustRequest("POST", runPath, `"news"`)
	return resumeReads
}

// replaceRecord stores a record as another node would.
func (s *membersStore) replaceRecord(t *testing.T, data []byte) {
	_, err := s.Append(t.Context(), recordOfRuns, data, stream.AppendOptions{Retain: stream.Retention{Count: 1}, Lasting: true})
	check(t, err)
}

// shiftMark makes the stored mark that of a node with another clock.
func (s *membersStore) shiftMark(t *testing.T, skew time.Duration) {
	var record map[string]any
	check(t, json.Unmarshal(s.last.Load().record, &record))
	mark := record["members"].(map[string]any)["outdated"].(map[string]any)
	for _, field := range []string{"first", "last"} {
		mark[field] = must(time.Parse(time.RFC3339Nano, mark[field].(string))).Add(skew)
	}
	s.replaceRecord(t, must(json.Marshal(record)))
}

func TestMarkOfANodeWithAFastClockCounts(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	n, store := shareOnlyAStream(t, db)
	resume := n.appendUnchecked(db, removeEve)
	store.shiftMark(t, time.Hour)
	n.commitEach(db, []string{deleteSeven, equalSeven, addEve})
	resume()
	n.wantRead("eve/other", runPath, "deleted row")
}

func TestMarkOfANodeWithAFastClockEnds(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	n, store := shareOnlyAStream(t, db)
	resume := n.appendUnchecked(db, removeEve)
	store.shiftMark(t, time.Hour)
	resume()
	store.awaitNoMark(t)
	n.commitEach(db, []string{deleteSeven, equalSeven, addAnn})
	n.wantRead("ann/acme", runPath, "news")
}

func TestMarkCountsAcrossAnOutage(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, c := range map[string]struct{ change, whileStopped, user, want string }{
		"an undo":                     {removeEve, undoForEve, "eve/other", "deleted row"},
		"an undo and a rewrite":       {removeEve, undoForEve + ";" + rewriteProjects, "eve/other", "deleted row"},
		"an edit":                     {removeEve, editSeven, "ann/acme", "news"},
		"a rewrite without a removal": {touchMembers, rewriteProjects, "ann/acme", "news"},
		"an edit without a proof":     {touchMembers, editSeven + ";" + touchMembers, "ann/acme", "news"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openPostgres(t)
			n, store := shareOnlyAStream(t, db)
			n.appendUnchecked(db, c.change)
			n.stop()
			db.Exec(c.whileStopped)
			startRetaining(t, db, isMember, tidewire.Options{Streams: store}).wantRead(c.user, runPath, c.want)
		})
	}
}

func TestMarkCountsWhileTheFeedIsDown(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	n, _ := shareOnlyAStream(t, db)
	resumeReads := n.appendUnchecked(db, removeEve)
	defer n.loseFeed(db)()
	resumeReads()
	n.wantRead("ann/acme", runPath, "news")
	db.Exec(undoForEve)
	n.wantRead("eve/other", runPath, "GUARD_FAILED")
}

func TestMarkCountsOnlyForALaterSave(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for want, c := range map[string]struct{ earlier, later string }{
		"deleted row": {removeEve, undoForEve},
		"news":        {undoForEve, "SELECT 1"},
	} {
		db := openPostgres(t)
		n, _ := shareOnlyAStream(t, db)
		resume := n.appendUnchecked(db, c.earlier)
		n.commitEach(db, []string{c.later})
		resume()
		n.wantRead("eve/other", runPath, want)
	}
}

func TestMarkDoesNotSpoilASaveOfAllMembers(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, others := range []string{"SELECT 1", addThousandsMore} {
		db := openPostgres(t)
		db.Exec(others)
		n, _ := shareOnlyAStream(t, db)
		resume := n.appendUnchecked(db, touchMembers)
		n.commitEach(db, []string{undoForEve + ";" + addAnn + ", (7, 'bob', 'viewer');" + others})
		resume()
		n.wantRead("ann/acme", runPath, "news")
	}
}

func TestMarkedRecordDropsItsLastMembers(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	n, store := shareOnlyAStream(t, db)
	resume := n.appendUnchecked(db, "DELETE FROM members")
	resume()
	store.awaitMembers(t, 0)
	n.stop()
	db.Exec("TRUNCATE projects CASCADE;" + equalSeven + ";" + addEve)
	startRetaining(t, db, isMember, tidewire.Options{Streams: store}).wantRead("eve/other", runPath, "deleted row")
}

// An edit that is checked just before the record arrives does not find it.
func TestRecordArrivesInSQLiteWithAMark(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openSQLite(t)
	db.Exec(editsTable + "; DELETE FROM members;" + addEve)
	must(db.SQL.Exec(`CREATE TABLE _tidewire_leftovers (document text PRIMARY KEY, version bigint, at bigint, record text);
		CREATE TABLE arrivals (record text);
		CREATE TRIGGER note AFTER INSERT ON _tidewire_leftovers BEGIN INSERT INTO arrivals VALUES (new.record); END;
		CREATE TRIGGER refuse BEFORE INSERT ON _tidewire_leftovers BEGIN SELECT raise(ABORT, 'refused'); END`))
	n := startSharedPage(t, db)
	n.wantDocument("ann", http.StatusOK, "")
	const adopt = "/v1/row-guards/document/page.7/adopt" // It reads the row and saves its record.
	n.request("POST", adopt, backendKey, "")
	n.commitEach(db, []string{"DROP TRIGGER refuse"})
	n.mustRequest("POST", adopt, "")
	awaitRecord(t, db, "arrivals", "hashes%outdated")
	testenv.Eventually(t, "a record without a mark", func() bool {
		return len(db.Rows("SELECT 1 FROM _tidewire_leftovers WHERE record NOT LIKE '%outdated%'")) > 0
	})
}

// slowLoader holds back a node between its read of a row and the load of that row's record.
type slowLoader struct {
	stream.Store
	isArmed atomic.Bool
	isHeld  atomic.Bool
	resumed chan struct{}
}

func (s *slowLoader) Head(ctx context.Context, name string) (stream.Head, error) {
	if name == recordOfRuns && s.isArmed.Load() {
		s.isHeld.Store(true)
		<-s.resumed
	}
	return s.Store.Head(ctx, name)
}

func TestLateReadOfAnotherNodeRestoresNoRemovedMember(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	n, store := shareOnlyAStream(t, db)
	slow := &slowLoader{Store: store, resumed: make(chan struct{})}
	other := startRetaining(t, db, isMember, tidewire.Options{Streams: slow})
	other.wantRead("ann/acme", runPath, "secret")
	other.commitEach(db, []string{addCydElsewhere, removeCyd}) // The next opening reads the row.
	resume := sync.OnceFunc(func() { close(slow.resumed) })
	defer resume()
	slow.isArmed.Store(true)
	var opening sync.WaitGroup
	opening.Go(func() { other.request("GET", runPath, "ann/acme", "") })
	testenv.Eventually(t, "the load of the record", slow.isHeld.Load)
	n.commitEach(db, []string{"DELETE FROM members"})
	n.mustRequest("POST", runPath, `"news"`)
	resume()
	opening.Wait()
	n.commitEach(db, []string{deleteSeven, equalSeven, addEve})
	n.wantRead("eve/other", runPath, "deleted row")
}

func TestWriteFindsAMemberWhoWasRecordedAfterItsCheck(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	const timeout = 10 * time.Second
	db := openPostgres(t)
	n, store := shareOnlyAStreamWith(t, db, tidewire.Options{CommandTimeout: timeout})
	withEve := store.last.Load().record
	n.commitEach(db, []string{removeEve})
	n.mustRequest("POST", runPath, `"more"`)
	time.Sleep(timeout / 5) // Without this pause, a read in the background might do the work.
	store.replaceRecord(t, withEve)
	time.Sleep(timeout)
	n.mustRequest("POST", runPath, `"news"`)
	n.commitEach(db, []string{deleteSeven, equalSeven, addEve})
	n.wantRead("eve/other", runPath, "deleted row")
}
