package rowguards_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
)

// crashingStore takes nothing behind the first secret, as if its node had crashed then.
type crashingStore struct {
	stream.Store
	hasCrashed atomic.Bool
	// backfills and checkpoints count the entries that say that those have finished.
	backfills, checkpoints atomic.Int64
}

func (s *crashingStore) Append(ctx context.Context, name string, data []byte, opts stream.AppendOptions) (stream.Appended, error) {
	if s.hasCrashed.Load() {
		return stream.Appended{}, errors.New("the node has crashed")
	}
	appended, err := s.Store.Append(ctx, name, data, opts)
	switch {
	case strings.Contains(string(data), "secret"):
		s.hasCrashed.Store(true)
	case strings.Contains(name, "backfilled/"):
		s.backfills.Add(1)
	case strings.Contains(name, "checkpoints/"):
		s.checkpoints.Add(1)
	}
	return appended, err
}

func startOn(t *testing.T, db *app.Database, store stream.Store, streams string) *node {
	n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{Streams: store}, func(n *tidewire.Node) {
		declareProjects(t, n, isMember)
		check(t, n.DurableStream(streams, tidewire.DurableStreamOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "project"}}))
	})
	n.catchUp()
	return n
}

// startUntilSecret returns a node on a [crashingStore] when its background has nothing left to do.
func startUntilSecret(t *testing.T, db *app.Database, store stream.Store, streams string) *node {
	crashing := &crashingStore{Store: store}
	n := startOn(t, db, crashing, streams)
	testenv.Eventually(t, "both patterns", func() bool { return crashing.checkpoints.Load() >= 2 && crashing.backfills.Load() >= 2 })
	return n
}

func TestCrashAfterTheFirstWriteHidesNoReuse(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, c := range map[string]struct {
		path           string
		isLocked       bool
		stopped, later []string
		want           string
	}{
		"an object":              {objectPath, false, []string{deleteSeven, equalSeven, addEve, migrate}, nil, "deleted row"},
		"a stream":               {streamPath, false, []string{deleteSeven, foreignSeven, migrate}, nil, "deleted row"},
		"a later insert":         {objectPath, false, []string{deleteSeven, migrate}, []string{foreignSeven}, "deleted row"},
		"the same row":           {objectPath, false, []string{editSeven, addEve}, nil, "secret"},
		"unread":                 {objectPath, true, []string{deleteSeven, foreignSeven, migrate}, nil, "deleted row"},
		"unread, a later insert": {streamPath, true, []string{deleteSeven, migrate}, []string{foreignSeven}, "deleted row"},
		"unread, the same row":   {streamPath, true, []string{editSeven, addEve}, nil, "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				store := newRemoteStore()
				n := startUntilSecret(t, db, store, "reply.{id}")
				resume := func() {}
				if c.isLocked {
					resume = n.feed.stallReads()
				}
				n.mustRequest(map[string]string{objectPath: "POST", streamPath: "PUT"}[c.path], c.path, `{"text":"secret"}`)
				resume()
				n.stop()
				for _, statements := range c.stopped {
					db.Exec(statements)
				}
				n = startOn(t, db, store, "reply.{id}")
				n.commitEach(db, c.later)
				n.wantRead("eve/other", c.path, c.want)
			})
		})
	}
}

func TestTruncationRightAfterTheFirstWriteHidesNoReuse(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	n := startRetaining(t, db, inOrg, tidewire.Options{})
	resume := n.feed.stall()
	defer resume()
	db.Exec("UPDATE projects SET name = 'stalled' WHERE id = 8")
	n.keepSecrets()
	db.Exec(truncate)
	db.Exec(foreignSeven)
	resume()
	n.wantBoth("eve/other", "deleted row")
}

func TestOlderDataInAStoreThatCannotBeSearchedIsProtected(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, c := range map[string]struct{ before, stopped, want string }{
		"a reuse":      {editSeven, deleteSeven + ";" + foreignSeven + ";" + migrate, "deleted row"},
		"an orphan":    {deleteSeven, foreignSeven, "deleted row"},
		"the same row": {editSeven, moveSeven + ";" + addEve, "secret"},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				const streams = "reply.{id}.{run}"
				store := newRemoteStore()
				must(store.Append(t.Context(), object.LogName("project.7"), []byte("secret"), stream.AppendOptions{}))
				n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{Streams: store}, func(n *tidewire.Node) {
					check(t, n.DurableStream(streams, tidewire.DurableStreamOptions{Guard: tidewire.Authenticated}))
				})
				n.mustRequest("PUT", runPath, `"secret"`)
				n.stop()
				db.Exec(c.before)
				startUntilSecret(t, db, store, streams).stop()
				db.Exec(c.stopped)
				n = startOn(t, db, store, streams)
				for range 2 {
					n.wantBoth("eve/other", c.want)
				}
				n.mustRequest("PUT", runPath+"2", `"fresh"`)
				n.wantRead("eve/other", runPath+"2", "fresh")
				n.mustRequest("POST", "/v1/row-guards/object/project.7/adopt", "")
				n.wantBoth("eve/other", "secret")
			})
		})
	}
}

// letWritesWait makes each first write read its row, however slow the machine is.
func (n *node) letWritesWait() { rowguard.LinkOf(n.Node).Guards.SetWritePatience(testenv.Patience) }

// noteMoment has the node note the state of the database now, and not within a second.
func (n *node) noteMoment(db *app.Database) {
	db.Exec("INSERT INTO members VALUES (8, 'cyd', 'viewer')")
	n.wantRead("cyd", logOf(8), "entries")
}

func TestFirstWriteInAnOutageOfTheDatabaseStaysWithItsRow(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for want, statements := range map[string]string{"secret": addEve, "deleted row": deleteSeven + ";" + foreignSeven} {
		t.Run(want, func(t *testing.T) {
			db := openPostgres(t)
			lossy := &lossyFeed{stallable: stallable{Database: db.Open(app.OpenOptions{})}}
			n := startWith(t, lossy, tidewire.Options{}, func(n *tidewire.Node) { declareProjects(t, n, isMember) })
			n.catchUp()
			db.Exec(editSeven + "; UPDATE members SET role = role") // No checkpoint vouches for the row.
			n.noteMoment(db)
			resume := n.feed.stallReads()
			defer resume()
			n.mustRequest("POST", objectPath, `{"text":"secret"}`)
			lossy.losesNext.Store(true)
			db.Exec(statements)
			testenv.Eventually(t, "the reset", func() bool { return !lossy.losesNext.Load() })
			resume()
			n.wantRead("eve/other", objectPath, want)
		})
	}
}

// lossyFeed can replace a transaction by a reset, as a lost replication slot does.
type lossyFeed struct {
	stallable
	losesNext atomic.Bool
}

type lossySink struct {
	feed.Sink
	of *lossyFeed
}

func (l *lossyFeed) Run(ctx context.Context, sink feed.Sink) error {
	return l.stallable.Run(ctx, lossySink{sink, l})
}

func (s lossySink) Commit(tx *feed.Tx) {
	if len(tx.Changes) > 0 && s.of.losesNext.Load() {
		s.Reset(tx.Position, "lost")
		s.of.losesNext.Store(false)
		return
	}
	s.Sink.Commit(tx)
}

func TestFirstWriteDuringAMigrationStaysWithItsRow(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		n := startRetaining(t, db, isMember, tidewire.Options{})
		n.noteMoment(db)
		resume := n.feed.stallReads()
		defer resume()
		n.keepSecrets()
		if db.Kind == app.SQLite {
			db.Exec(migrate)
		} else {
			db.Exec("ALTER TABLE projects ADD rank float DEFAULT random()")
		}
		db.Exec(editSeven)
		resume()
		n.wantBoth("ann/acme", "secret")
	})
}

// lateFeed is a database whose feed begins when a channel is closed.
type lateFeed struct {
	*stallable
	begin chan struct{}
}

func (l lateFeed) Run(ctx context.Context, sink feed.Sink) error {
	select {
	case <-l.begin:
	case <-ctx.Done():
	}
	return l.stallable.Run(ctx, sink)
}

func TestEarlierDeletionInTheLogWithholdsNoFirstWrite(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openSQLite(t)
	n := startRetaining(t, db, inOrg, tidewire.Options{})
	n.commitEach(db, []string{deleteSeven, foreignSeven})
	n.stop()

	late := lateFeed{&stallable{Database: db.Open(app.OpenOptions{})}, make(chan struct{})}
	n = startWith(t, late, tidewire.Options{}, func(n *tidewire.Node) { declareProjects(t, n, inOrg) })
	n.mustRequest("POST", objectPath, `{"text":"secret"}`)
	close(late.begin)
	n.wantRead("eve/other", objectPath, "secret")
	n.stop()

	store := newRemoteStore()
	n = startUntilSecret(t, db, store, "reply.{id}")
	defer n.feed.stallReads()()
	n.mustRequest("POST", objectPath, `{"text":"secret"}`)
	n.stop()
	startOn(t, db, store, "reply.{id}").wantRead("eve/other", objectPath, "secret")
}

func TestLocalTimeDoesNotMakeANewRowOlderThanAnUnreadWrite(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db, opts := openPostgres(t), tidewire.Options{Streams: newRemoteStore()}
	addCreationTime(db, "'2021-02-03 04:05:06'")
	n := startRetaining(t, db, inOrg, opts)
	defer n.feed.stallReads()()
	n.mustRequest("POST", objectPath, `{"text":"secret"}`)
	n.stop()
	db.Exec(deleteSeven + "; INSERT INTO projects VALUES (7, 'mine', 'other', now() AT TIME ZONE 'UTC' - interval '5 hours')")
	startRetaining(t, db, inOrg, opts).wantRead("eve/other", objectPath, "deleted row")
}
