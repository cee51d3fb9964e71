package nats_test

import (
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/nats"
)

// electedCluster starts three servers, and waits until each can serve a stream with three copies.
// A server accepts connections before the cluster has a leader. It leaves requests unanswered for
// its first ten seconds, but refuses them afterwards, and a busy machine takes that long to elect.
func electedCluster(t *testing.T) []*testenv.Service {
	t.Helper()
	servers := testenv.JetStreamCluster(t)
	for _, server := range servers {
		s := open(t, nats.Options{URL: url(server), Prefix: "elected", Timeout: 4 * time.Second})
		testenv.Eventually(t, "a leader at "+server.Addr, func() bool {
			_, err := s.Head(t.Context(), "a")
			return err == nil
		})
	}
	return servers
}
