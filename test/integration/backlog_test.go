package integration_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/stream"
)

// interruptedStore calls a function before its next read.
type interruptedStore struct {
	stream.Store
	before atomic.Pointer[func()]
}

func (s *interruptedStore) Read(ctx context.Context, name string, after stream.Position, limit int) (stream.Page, error) {
	if f := s.before.Swap(nil); f != nil {
		(*f)()
	}
	return s.Store.Read(ctx, name, after, limit)
}

func TestLastMessagesArriveWhenAPublishTrimsTheHistory(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 5, 100} {
		for _, live := range []bool{false, true} {
			t.Run(fmt.Sprintf("size %d, live %v", size, live), func(t *testing.T) {
				store := &interruptedStore{Store: stream.NewMemory(stream.MemoryOptions{})}
				s := startLog(t, tidewire.Options{Streams: store}, tidewire.History{Size: size}, "")
				c := s.connect()
				c.send(`{"type":"subscribe","sid":"1","channel":"log.a"}`)
				c.want("subscribed")
				for i := 1; i <= size; i++ {
					s.publish("log.a", i)
					c.wantNumbers(i, i)
				}
				if !live {
					c = s.connect()
				}
				store.before.Store(new(func() { s.publish("log.a", size+1) }))
				c.send(fmt.Sprintf(`{"type":"subscribe","sid":"1","channel":"log.a","since":{"last":%d}}`, size))
				if live {
					c.wantNumbers(size+1, size+1)
				}
				c.want("subscribed")
				c.wantNumbers(2, size+1)
			})
		}
	}
}
