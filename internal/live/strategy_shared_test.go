package live

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/query"
)

// Three members open a list while the first read is held. The clock stands still, so a gate that
// waits for others to join it is not read.
func TestOnlyTheGatesOfClientsAreGathered(t *testing.T) {
	for client, wantReads := range map[string]uint64{"": 3, "a client": 1} {
		t.Run(client, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				b := newBed(t, Options{}, query.Definition{
					Name: "list", From: "items", Order: "id", Where: "org = 2", Visible: "org IN (SELECT org FROM other WHERE title = $actor.id)",
				})
				for member := range int64(3) {
					b.db.Commit(feed.Write{Table: items("other").Name, New: item(member, 2, 0, fmt.Sprint(member))})
				}
				answer := make(chan struct{})
				b.db.before = func(context.Context) error {
					<-answer
					return nil
				}
				b.start()
				var callers sync.WaitGroup
				for member := range 3 {
					callers.Go(func() {
						if _, err := b.e.AcquireFor(t.Context(), client, "list", nil, fmt.Appendf(nil, `{"id":"%d"}`, member)); err != nil {
							t.Error(err)
						}
					})
					synctest.Wait()
				}
				if reads := b.e.Stats().Reads; reads != wantReads {
					t.Errorf("client %q: %d reads have begun, want %d", client, reads, wantReads)
				}
				close(answer)
				callers.Wait()
			})
		})
	}
}
