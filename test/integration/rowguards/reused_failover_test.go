package rowguards_test

import (
	"context"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// forgetful is a database that knows none of the deletions in its feed, as after a failover.
type forgetful struct{ feed.Database }

func (f forgetful) Unwrap() feed.Database { return f.Database }

func (f forgetful) Run(ctx context.Context, sink feed.Sink) error {
	return f.Database.Run(ctx, forgetfulSink{sink})
}

type forgetfulSink struct{ feed.Sink }

func (s forgetfulSink) Commit(tx *feed.Tx) {
	if len(tx.Changes) == 0 || tx.Changes[0].Op != feed.Delete {
		s.Sink.Commit(tx)
		return
	}
	tx.ID += 1 << 30
	s.Sink.Commit(tx)
	s.Reset(tx.Position, "failover")
}

func TestReplacementIsJudgedAlthoughItsTransactionIsLost(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	n := startWith(t, forgetful{db.Open(app.OpenOptions{})}, tidewire.Options{}, func(n *tidewire.Node) { declareProjects(t, n, isMember) })
	n.catchUp()
	n.mustRequest("POST", objectPath, `{"text":"secret"}`)
	n.wantRead("ann", objectPath, "secret")
	db.Exec(deleteSeven + ";" + foreignSeven)
	testenv.Eventually(t, "a decision", func() bool {
		_, text := n.request("GET", objectPath, "eve", "")
		return !strings.Contains(text, "retry")
	})
	n.wantRead("eve", objectPath, "deleted row")
}
