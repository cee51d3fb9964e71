package mysql

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
)

// stalledSink takes one transaction each time that it may proceed.
type stalledSink struct{ proceed chan struct{} }

func (s stalledSink) Reset(feed.Position, string) {}
func (s stalledSink) Commit(*feed.Tx)             { <-s.proceed }

func TestTheDecoderWaitsForAStalledSinkOnlyForAWhile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const limit = 100
		d := &Database{opts: Options{MaxTransaction: limit}}
		s := d.newStream(t.Context(), logEnd{})
		sink := stalledSink{make(chan struct{})}
		defer close(sink.proceed)
		defer s.end(nil)
		go s.deliver(sink, "")
		changes := []feed.Change{{Op: feed.Insert}}

		if err := s.advance(1, changes, limit); err != nil {
			t.Fatalf("an empty queue has refused a transaction: %v", err)
		}
		began := time.Now()
		time.AfterFunc(time.Second, func() { sink.proceed <- struct{}{} })
		if err := s.advance(2, changes, limit); err != nil || time.Since(began) != time.Second {
			t.Fatalf("got %v after %s, want room when the sink proceeds after 1s", err, time.Since(began))
		}

		began = time.Now()
		err := s.advance(3, changes, limit)
		if err == nil || !strings.Contains(err.Error(), "has not made room") || time.Since(began) != sinkPatience {
			t.Errorf("got %v after %s, want an error after %s", err, time.Since(began), sinkPatience)
		}
		if at := s.decodedSoFar(); at != 2 {
			t.Errorf("the log counts as decoded up to %d, although only 2 is queued", at)
		}
	})
}
