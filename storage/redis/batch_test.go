package redis_test

import (
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/logbatchtest"
	"github.com/tidewire/tidewire/storage/redis"
	"github.com/tidewire/tidewire/stream"
)

func TestABatchTakesOneRoundTrip(t *testing.T) {
	t.Parallel()
	server := testenv.Redis(t)
	logbatchtest.Results(t, open(t, redis.Options{URL: url(server), Prefix: "results", Timeout: time.Minute}))
	logbatchtest.OneRoundTrip(t, server.Addr, func(addr string) stream.Store {
		return open(t, redis.Options{URL: "redis://" + addr, Timeout: 2 * time.Minute})
	})
}
