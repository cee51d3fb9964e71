package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// failingStore takes 10 ms for an append. While it is down, every append fails, and every third of
// those is stored nevertheless.
type failingStore struct {
	stream.Store
	down     atomic.Bool
	failures atomic.Int64
}

func (s *failingStore) Append(ctx context.Context, log string, data []byte, o stream.AppendOptions) (stream.Appended, error) {
	time.Sleep(10 * time.Millisecond)
	if !s.down.Load() {
		return s.Store.Append(ctx, log, data, o)
	}
	if s.failures.Add(1)%3 == 0 {
		_, _ = s.Store.Append(ctx, log, data, o)
	}
	return stream.Appended{}, errors.New("the store is down")
}

// publisher is a client of a real node inside a synctest bubble.
type publisher struct {
	*client.Client
	store  failingStore
	socket atomic.Value
}

func newPublisher(t *testing.T) *publisher {
	p := &publisher{store: failingStore{Store: stream.NewMemory(stream.MemoryOptions{})}}
	n, err := tidewire.New(tidewire.Options{Streams: &p.store, Logger: quiet, DrainWindow: -1, Portable: true})
	check(t, err)
	check(t, n.Channel("log", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true, History: &tidewire.History{Size: 1000}}))
	check(t, n.Channel("plain", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true}))
	f := newFake(t)
	f.accept = func(w http.ResponseWriter, r *http.Request) bool {
		n.ServeHTTP(w, r)
		return false
	}
	opts := f.options()
	opts.HTTPClient.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := f.pipe.dial(ctx, "", "")
		if err == nil {
			p.socket.Store(conn)
		}
		return conn, err
	}
	ctx, stop := context.WithCancel(context.Background())
	var node sync.WaitGroup
	node.Go(func() { _ = n.Run(ctx) })
	r := f.run(opts)
	t.Cleanup(func() {
		f.end(r)
		pass(time.Minute)
		stop()
		node.Wait()
	})
	p.Client = r.Client
	_, err = p.Publish(t.Context(), "log", "first", client.PublishOptions{})
	check(t, err)
	return p
}

func (p *publisher) disconnect() { _ = p.socket.Load().(net.Conn).Close() }

func TestPublishesKeepTheirOrderThroughFailures(t *testing.T) {
	for _, faults := range []string{"outage", "reconnect", "outage and reconnect"} {
		t.Run(faults, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPublisher(t)
				var calls sync.WaitGroup
				offsets := make([]uint64, 400) // more than the queue and the server's burst
				for i := range offsets {
					p.store.down.Store(strings.Contains(faults, "outage") && i >= 10 && i < 350)
					if strings.Contains(faults, "reconnect") && i%150 == 20 {
						p.disconnect()
					}
					calls.Go(func() {
						at, err := p.Publish(t.Context(), "log", i, client.PublishOptions{RetryUnavailable: true})
						if offsets[i] = at.Offset; err != nil {
							t.Errorf("message %d: %v", i, err)
						}
					})
					pass(time.Duration(i/10) * time.Millisecond)
				}
				calls.Wait()
				for i, offset := range offsets {
					if offset != uint64(i+2) {
						t.Fatalf("message %d has offset %d, want %d", i, offset, i+2)
					}
				}
			})
		})
	}
}

func TestRetriedPublishesDelayOnlyTheirChannelUntilCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPublisher(t)
		p.store.down.Store(true)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for i := range 300 {
			go func() { _, _ = p.Publish(ctx, "log", i, client.PublishOptions{RetryUnavailable: true}) }()
			pass(time.Millisecond)
		}
		_, err := p.Publish(t.Context(), "plain", 0, client.PublishOptions{NoWait: true})
		check(t, err)
		cancel()
		pass(time.Second)
		p.store.down.Store(false)
		_, err = p.Publish(t.Context(), "log", "last", client.PublishOptions{})
		check(t, err)
		if n := p.PublishingChannels(); n != 0 {
			t.Errorf("%d channels are still tracked", n)
		}
	})
}

func TestPublishAtTheSizeLimitKeepsItsOrder(t *testing.T) {
	for _, rejected := range []string{"0", "1"} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			large := strings.Repeat("x", 100)
			f.welcome = func(_ *fakeConn, w *wire.Welcome) {
				w.Ordered, w.Limits.FrameBytes = true, len(`{"type":"publish","channel":"a","data":"","id":"1"}`+large)
			}
			var accepted []string
			var broken uint64
			f.answer = func(c *fakeConn, m command) bool {
				switch {
				case m.Type != wire.TypePublish:
					return false
				case m.ID == rejected:
					rejected, broken = "", m.Run
				case m.Run == 0 || m.Run > broken:
					accepted = append(accepted, m.ID)
					return false
				}
				rejection := wire.Refused(m.Command, &wire.Error{Code: wire.CodeFrameRateLimit})
				time.AfterFunc(time.Second, func() { c.say(string(rejection.Encode())) })
				return true
			}
			r := f.run(f.options())
			for i, data := range []string{"", large, ""} {
				go func() { _, _ = r.Publish(t.Context(), "a", data, client.PublishOptions{ID: fmt.Sprint(i)}) }()
				synctest.Wait()
			}
			pass(5 * time.Second)
			if !slices.Equal(accepted, []string{"0", "1", "2"}) {
				t.Errorf("accepted %v", accepted)
			}
			f.end(r)
		})
	}
}
