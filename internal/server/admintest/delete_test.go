package admintest_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/stream"
)

// racingStore runs a function once, between reading a head and returning it.
type racingStore struct {
	*stream.Memory
	afterHead atomic.Pointer[func()]
}

func (s *racingStore) Head(ctx context.Context, name string) (stream.Head, error) {
	head, err := s.Memory.Head(ctx, name)
	if f := s.afterHead.Swap(nil); f != nil {
		(*f)()
	}
	return head, err
}

func TestDeletionKeepsConcurrentPublications(t *testing.T) {
	for through, want := range map[int]string{1: "bravo", 2: "!bravo"} {
		t.Run(fmt.Sprint(through), func(t *testing.T) {
			store := &racingStore{Memory: stream.NewMemory(stream.MemoryOptions{})}
			withNode(t, func(n *node) {
				connected := n.call("user", "GET /channels/kept/events")
				n.publish("kept", "alpha", "bravo")
				connected.want("bravo")
				store.afterHead.Store(new(func() { n.publish("kept", "charlie") }))
				n.call("key-admin", fmt.Sprint("DELETE /channels/kept/messages?through=", through)).want(`"offset":3`)
				n.call("key-read", "GET /channels/kept/messages").want("!alpha", want, "charlie")
				connected.want("charlie", `!"recovered":false`)
			}, func(o *tidewire.Options) { o.Streams = store })
		})
	}
}

func TestDeletionByOffsetNeedsStoreSupport(t *testing.T) {
	withNode(t, func(n *node) {
		n.publish("kept", "alpha", "bravo")
		n.call("key-admin", "DELETE /channels/kept/messages?through=1").want("stream.OffsetTrimmer")
		n.call("key-read", "GET /channels/kept/messages").want("alpha")
		n.call("key-admin", "DELETE /channels/kept/messages").want(`"offset":0`)
	}, func(o *tidewire.Options) {
		o.Streams = struct{ stream.Store }{stream.NewMemory(stream.MemoryOptions{})}
	})
}

func TestRejectedDeletionKeepsHistory(t *testing.T) {
	withNode(t, func(n *node) {
		n.publish("kept", "alpha")
		for suffix, want := range map[string]string{
			"?through=1&epoch=old": "the history has the epoch",
			"?epoch=old":           "through must be",
			"?thru=1":              "thru",
			"/1":                   "a single message cannot be deleted",
			"/":                    "NOT_FOUND",
		} {
			n.call("key-admin", "DELETE /channels/kept/messages"+suffix).want(want)
		}
		n.call("key-read", "GET /channels/kept/messages").want("alpha")
	})
}
