package integration_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/node/cluster/enginetest"
)

// An idle node has two heartbeats and one read of the control log in three seconds, however many
// nodes there are. e2e/engine_cost_linux_test.go measures the same on PostgreSQL.
// Shows C22.
func TestIdleNodesCostTheEngineOneCommitASecond(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3, 8} {
		synctest.Test(t, func(t *testing.T) {
			engine := enginetest.New()
			ctx, stop := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer stop()
			for range nodes {
				n, err := tidewire.New(tidewire.Options{
					Cluster: &tidewire.Cluster{Store: engine.Connect(t)}, Portable: true, Logger: slog.New(slog.DiscardHandler),
					Webhooks: []tidewire.WebhookType{tidewire.WebhookConnected},
					Webhook:  func(context.Context, tidewire.WebhookBatch) error { return nil },
				})
				if err != nil {
					t.Fatal(err)
				}
				running.Go(func() { _ = n.Run(ctx) })
				time.Sleep(370 * time.Millisecond)
			}
			time.Sleep(10 * time.Second)
			const seconds = 30
			cost := engine.During(func() { time.Sleep(seconds * time.Second) })
			// The follower of the nodes may read once more for each heartbeat, if it is woken
			// early.
			if got := float64(cost.Commits) / seconds / float64(nodes); got > 1.4 {
				t.Errorf("each of %d idle nodes costs %.2f commits a second: %v", nodes, got, cost.Calls)
			}
		})
	}
}
