package rowguards_test

import (
	"context"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/stream"
)

func startOn(t *testing.T, db *app.Database, store stream.Store, streams string) *node {
	n := startWith(t, db.Open(app.OpenOptions{}), tidewire.Options{Streams: store}, func(n *tidewire.Node) {
		declareProjects(t, n, isMember)
		check(t, n.DurableStream(streams, tidewire.DurableStreamOptions{Guard: tidewire.Authenticated, Row: &tidewire.RowGuard{Entity: "project"}}))
	})
	n.catchUp()
	return n
}

func TestFirstWriteDuringAMigrationStaysWithItsRow(t *testing.T) {
	testenv.Rare(t)
	onBoth(t, func(t *testing.T, db *app.Database) {
		n := startRetaining(t, db, isMember, tidewire.Options{})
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
	n = startOn(t, db, store, "reply.{id}")
	defer n.feed.stallReads()()
	n.mustRequest("POST", objectPath, `{"text":"secret"}`)
	n.stop()
	startOn(t, db, store, "reply.{id}").wantRead("eve/other", objectPath, "secret")
}
