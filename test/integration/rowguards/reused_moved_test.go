package rowguards_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/stream"
)

// auditedStore is a [remoteStore] that counts checkpoints.
type auditedStore struct {
	*remoteStore
	checkpoints atomic.Int64
}

func (s *auditedStore) Append(ctx context.Context, name string, data []byte, opts stream.AppendOptions) (stream.Appended, error) {
	appended, err := s.remoteStore.Append(ctx, name, data, opts)
	if strings.Contains(name, "checkpoints/") {
		s.checkpoints.Add(1)
	}
	return appended, err
}

// auditAfter calls f, and waits for the next checkpoint.
func (s *auditedStore) auditAfter(t *testing.T, f func()) {
	t.Helper()
	before := s.checkpoints.Load()
	f()
	testenv.Eventually(t, "a checkpoint", func() bool { return s.checkpoints.Load() > before })
}

// start starts a node with one pattern of objects, and waits until it has compared its rows.
func (s *auditedStore) start(t *testing.T, db *app.Database, visible string) (n *node) {
	s.auditAfter(t, func() {
		n = startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{Streams: s}, func(n *tidewire.Node) { declareProjects(t, n, visible) })
	})
	return n
}

func storeWithSecret(t *testing.T, db *app.Database, visible string) *auditedStore {
	store := &auditedStore{remoteStore: newRemoteStore()}
	n := store.start(t, db, visible)
	n.mustRequest("POST", objectPath, `{"text":"secret"}`)
	n.wantRead("ann/acme", objectPath, "secret")
	n.stop()
	return store
}

func TestDatabaseProvesThatARowWasOnlyChangedInAnOutage(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, c := range map[string]struct{ visible, statements string }{
		"a move of a row that others refer to": {inOrg, moveSeven},
		"an edit and a new member":             {isMember, editSeven + ";" + addEve},
		"only new members":                     {isMember, "DELETE FROM members;" + addEve},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				store := storeWithSecret(t, db, c.visible)
				db.Exec(c.statements)
				store.start(t, db, c.visible).stop()

				// The audit has brought the record up to date, so the next outage needs no proof.
				db.Exec("UPDATE members SET role = role; UPDATE projects SET name = 'again';" + migrate)
				store.start(t, db, c.visible).wantRead("eve/other", objectPath, "secret")
			})
		})
	}
}

func TestMoveAfterAnOutageKeepsTheData(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		db.Exec("DELETE FROM members")
		store := storeWithSecret(t, db, inOrg)
		db.Exec(editSeven + ";" + migrate)
		n := store.start(t, db, inOrg)
		db.Exec(moveSeven)
		n.wantRead("eve/other", objectPath, "secret")
	})
}

func TestUnprovenMoveIsWithheldUntilTheOperatorDecides(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for _, remedy := range []string{"adopt", "never reused"} {
		t.Run(remedy, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *app.Database) {
				db.Exec("DELETE FROM members")
				store := storeWithSecret(t, db, inOrg)
				db.Exec(moveSeven + ";" + migrate)
				n := store.start(t, db, inOrg)
				n.wantRead("eve/other", objectPath, "may belong to a deleted row")
				if remedy == "adopt" {
					n.mustRequest("POST", "/v1/row-guards/object/project.7/adopt", "")
				}
				n.stop()
				n = startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{Streams: store}, func(n *tidewire.Node) {
					row := &tidewire.RowGuard{Entity: "project", NeverReused: remedy == "never reused"}
					check(t,
						n.Entity(tidewire.Entity{Name: "project", From: "projects", Visible: inOrg}),
						n.Object("project.{id}", tidewire.ObjectOptions{Guard: tidewire.Authenticated, Row: row}))
				})
				n.wantRead("eve/other", objectPath, "secret")

				// Neither remedy covers a reuse that the node sees.
				n.commitEach(db, []string{deleteSeven, "INSERT INTO projects (id, org) VALUES (7, 'third')"})
				n.wantRead("tom/third", objectPath, "object belongs to a deleted row")
			})
		})
	}
}

func TestLargeTransactionsAroundAnOutage(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	for name, c := range map[string]struct{ stopped, large, want string }{
		"a move":  {editSeven, moveSeven, "secret"},
		"a reuse": {deleteSeven, "INSERT INTO projects VALUES (7, 'mine', 'other')", "deleted row"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := openPostgres(t)
			db.Exec("DELETE FROM members")
			store := storeWithSecret(t, db, inOrg)
			db.Exec(c.stopped)
			var n *node
			store.auditAfter(t, func() { n = startWithSmallTransactions(t, db, store) })
			store.auditAfter(t, func() { db.Exec(insertProjects(500) + ";" + c.large) })
			n.stop()
			db.Exec("UPDATE projects SET name = 'again'")
			store.start(t, db, inOrg).wantRead("eve/other", objectPath, c.want)
		})
	}
}

func TestDocumentThatIsSharedWhileNoNodeRunsOpens(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openSQLite(t)
	db.Exec(editsTable + ";" + secretEdit)
	n := startDocuments(t, db, tidewire.Options{})
	n.wantDocument("ann", http.StatusOK, "secret")
	awaitRowIn(t, db, "_tidewire_leftovers")
	n.stop()
	db.Exec(editSeven + ";" + addEve)
	startDocuments(t, db, tidewire.Options{}).wantDocument("eve", http.StatusOK, "secret")
}

// unauditedStore keeps one node from beginning its audit until it is opened.
type unauditedStore struct {
	stream.Store
	isOpen atomic.Bool
}

func (s *unauditedStore) Head(ctx context.Context, name string) (stream.Head, error) {
	if strings.Contains(name, "checkpoints/") && !s.isOpen.Load() {
		return stream.Head{}, errors.New("the checkpoint is out of reach")
	}
	return s.Store.Head(ctx, name)
}

func TestMoveDuringARollingRestartKeepsTheData(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	db.Exec("DELETE FROM members")
	store := storeWithSecret(t, db, inOrg)
	leaving := store.start(t, db, inOrg)
	held := &unauditedStore{Store: store}
	next := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{Streams: held}, func(n *tidewire.Node) { declareProjects(t, n, inOrg) })
	next.catchUp()
	leaving.commitEach(db, []string{"UPDATE projects SET name = 'busy' WHERE id = 8"})
	leaving.stop()
	db.Exec(moveSeven)
	held.isOpen.Store(true)
	next.wantRead("eve/other", objectPath, "secret")
}
