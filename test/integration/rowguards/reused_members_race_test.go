package rowguards_test

import (
	"context"
	"path"
	"sync"
	"sync/atomic"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/stream"
)

// pausingStore delays the lookups of rows' records, which follow the reads of their members.
type pausingStore struct {
	stream.Store
	isPaused, hasWaiter atomic.Bool
	resumed             chan struct{}
}

func (s *pausingStore) Head(ctx context.Context, name string) (stream.Head, error) {
	if s.isPaused.Load() && path.Dir(name) == "row-owner" {
		s.hasWaiter.Store(true)
		select {
		case <-s.resumed:
		case <-ctx.Done():
		}
	}
	return s.Store.Head(ctx, name)
}

func TestMemberWhoIsRemovedDuringAReadCannotRecreateTheRow(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	db := openPostgres(t)
	db.Exec("ALTER TABLE members DROP CONSTRAINT members_pkey, ADD id serial PRIMARY KEY;" + addEve)
	store := &pausingStore{Store: stream.NewMemory(stream.MemoryOptions{}), resumed: make(chan struct{})}
	n := startRetaining(t, db, isMember, tidewire.Options{Streams: store})
	n.mustRequest("POST", objectPath, `{"text":"secret"}`)
	n.wantRead("eve/other", objectPath, "secret")

	store.isPaused.Store(true)
	n.commitEach(db, []string{"DELETE FROM members WHERE user_id = 'bob'"})
	var reader sync.WaitGroup
	reader.Go(func() { n.request("GET", objectPath, "ann/acme", "") })
	testenv.Eventually(t, "a read of the members", store.hasWaiter.Load)
	n.commitEach(db, []string{"DELETE FROM members WHERE user_id = 'eve'"})
	close(store.resumed)
	reader.Wait()

	n.wantRead("ann/acme", objectPath, "secret")
	n.commitEach(db, []string{deleteSeven, equalSeven, addEve})
	n.wantRead("eve/other", objectPath, "deleted row")
}
