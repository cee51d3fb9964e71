package streamtest

import (
	"errors"
	"math"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/stream"
)

// offsetTrimmer returns a function that trims the log "a" and returns its head. It skips the test
// for a store without the optional interface.
func offsetTrimmer(t *testing.T, s stream.Store) func(offset uint64, epoch string) stream.Head {
	trimmer, ok := s.(stream.OffsetTrimmer)
	if !ok {
		t.Skip("the store is not a stream.OffsetTrimmer")
	}
	return func(offset uint64, epoch string) stream.Head {
		t.Helper()
		if err := trimmer.TrimThrough(t.Context(), "a", stream.Position{Offset: offset, Epoch: epoch}); err != nil {
			t.Fatal(err)
		}
		return must[stream.Head](t)(s.Head(t.Context(), "a"))
	}
}

func trimThrough(t *testing.T, s stream.Store, _ *Clock) {
	ctx, trim := t.Context(), offsetTrimmer(t, s)
	kept := func(name string) []string { return texts(must[stream.Page](t)(stream.Last(ctx, s, name, 10)).Entries) }
	same(t, trim(1, "").First, uint64(1))
	add(t, s, "a", "one", "two", "three")
	add(t, s, "b", "other")
	keyed := stream.AppendOptions{Key: "k"}
	head := must[stream.Appended](t)(s.Append(ctx, "a", []byte("four"), keyed)).Position
	for _, step := range []struct {
		through uint64
		epoch   string
		first   uint64
	}{{0, "", 1}, {2, "other", 1}, {5, "", 1}, {math.MaxUint64, "", 1}, {1, "", 2}, {2, head.Epoch, 3}, {1, "", 3}} {
		same(t, trim(step.through, step.epoch), stream.Head{Position: head, First: step.first})
	}
	same(t, kept("a"), []string{"3=three", "4=four"})

	same(t, trim(4, head.Epoch), stream.Head{Position: head, First: 5})
	if _, err := s.Read(ctx, "a", stream.Position{Offset: 3}, 1); !errors.Is(err, stream.ErrGap) {
		t.Fatalf("Read of a trimmed entry = %v, want ErrGap", err)
	}
	same(t, must[stream.Appended](t)(s.Append(ctx, "a", []byte("four"), keyed)).Duplicate, true)
	add(t, s, "a", "five")
	same(t, kept("a"), []string{"5=five"})
	same(t, kept("b"), []string{"1=other"})
}

func trimThroughConcurrent(t *testing.T, s stream.Store, _ *Clock) {
	const writers, each = 3, 20
	trim := offsetTrimmer(t, s)
	appended := make(chan error, writers*each)
	var wg sync.WaitGroup
	defer wg.Wait()
	for range writers {
		wg.Go(func() {
			for range each {
				_, err := s.Append(t.Context(), "a", []byte("x"), stream.AppendOptions{})
				appended <- err
			}
		})
	}
	for n := uint64(1); n <= writers*each; n++ {
		if err := <-appended; err != nil {
			t.Fatal(err)
		}
		if n <= each {
			same(t, trim(n, "").First, n+1)
		}
	}
	same(t, len(must[stream.Page](t)(stream.Last(t.Context(), s, "a", writers*each)).Entries), (writers-1)*each)
}
