package durable_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/rueidis"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/redis"
)

func openRedis(t *testing.T, url string) *redis.Store {
	s := must(redis.New(redis.Options{URL: url, Logger: quiet}))
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		check(t, <-done)
		s.Close()
	})
	return s
}

// awaitInfo waits until the INFO of a server has a text.
func awaitInfo(t *testing.T, server *testenv.Service, text string) {
	client := must(rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{server.Addr}, DisableCache: true, ForceSingleClient: true}))
	defer client.Close()
	testenv.Eventually(t, text, func() bool {
		info, _ := client.Do(t.Context(), client.B().Info().Build()).ToString()
		return strings.Contains(info, text)
	})
}

// wantWholeReply has a fault strike in the middle of a reply that is being read.
func wantWholeReply(t *testing.T, url string, fault func()) {
	n := start(t, openRedis(t, url), tidewire.DurableStreamOptions{})
	w := n.create("reply.1")
	r := read(t, as(n.http.URL, "ann"), "reply.1")
	var want []string
	for i := range 200 {
		want = append(want, fmt.Sprint(i))
		check(t, w.Write(i))
		if i%50 == 27 {
			r.await(t, int64(i+1))
		}
		if i == 77 {
			fault()
		}
	}
	check(t, w.Close())
	r.wantEnd(t, nil, want...)
}

func TestAReplyContinuesThroughARestartOfRedis(t *testing.T) {
	t.Parallel()
	server := testenv.Redis(t, "--appendonly", "yes", "--appendfsync", "always")
	wantWholeReply(t, "redis://"+server.Addr, func() {
		server.Kill()
		server.Start()
	})
}

func TestAReplyContinuesThroughAFailoverOfRedis(t *testing.T) {
	testenv.Rare(t)
	t.Parallel()
	master := testenv.Redis(t, "--repl-diskless-sync-delay", "0")
	host, port, _ := strings.Cut(master.Addr, ":")
	replica := testenv.Redis(t, "--replicaof", host, port, "--repl-diskless-sync-delay", "0")
	// The new master needs a replica too, because appends wait for one.
	spare := testenv.Redis(t, "--replicaof", host, port, "--repl-diskless-sync-delay", "0")
	awaitInfo(t, replica, "master_link_status:up")
	awaitInfo(t, spare, "master_link_status:up")
	sentinel := testenv.SentinelOf(t, master)
	awaitInfo(t, sentinel, "slaves=2")
	wantWholeReply(t, "redis://"+sentinel.Addr+"?master_set=main&replicas=1", master.Kill)
}
