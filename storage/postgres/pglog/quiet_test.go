package pglog_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/postgres/pglog"
	"github.com/tidewire/tidewire/stream"
)

// watchTexts returns a function that lists what a watcher of a log has got.
func watchTexts(t *testing.T, s stream.Store, name string) func() []string {
	var mu sync.Mutex
	var texts []string
	stop, err := s.Watch(name, func(_ string, e stream.Entry) {
		mu.Lock()
		defer mu.Unlock()
		texts = append(texts, string(e.Data))
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(texts)
	}
}

// Shows C02 and C22.
func TestQuietAppendsReachOthersWithTheirNextAppend(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	url := testenv.Postgres(t)
	a, b := open(t, pglog.Options{URL: url}), open(t, pglog.Options{URL: url})
	heard, marks := watchTexts(t, b, "beats"), watchTexts(t, b, "marks")
	kept := stream.Retention{Count: 4}
	quietly := func(s *pglog.Store, text string, others ...string) (stream.Position, []stream.Head) {
		at, heads, err := s.AppendQuietly(t.Context(), "beats", []byte(text), kept, others)
		if err != nil {
			t.Error(err)
		}
		return at, heads
	}
	// Notifications arrive in order, so b has those of all earlier entries when it has a mark.
	mark := func() {
		want := len(marks()) + 1
		if _, err := a.Append(t.Context(), "marks", []byte("mark"), stream.AppendOptions{}); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "the mark has arrived", func() bool { return len(marks()) == want })
	}
	quietly(a, "first")
	testenv.Eventually(t, "the first entry of a log is announced", func() bool { return len(heard()) == 1 })
	mark()
	mark() // The listener is past the comparison with which it begins.
	quietly(a, "a")
	mark()
	if got := heard(); len(got) != 1 {
		t.Errorf("a quiet entry was announced: %q", got)
	}
	at, heads := quietly(b, "b", "marks", "none")
	if got := heard(); !slices.Equal(got, []string{"first", "a", "b"}) || at.Offset != 3 {
		t.Errorf("after its own append at %v, the watcher has %q", at, got)
	}
	if len(heads) != 2 || heads[0].Offset != 3 || heads[1].Offset != 0 {
		t.Errorf("heads = %+v, want the offsets 3 and 0", heads)
	}

	var all sync.WaitGroup
	for i := range 10 {
		all.Go(func() { quietly(a, fmt.Sprint(i)) })
		all.Go(func() {
			if _, err := b.Append(t.Context(), "beats", nil, stream.AppendOptions{Retain: kept}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	quietly(a, "last")
	want := stream.Head{Position: stream.Position{Offset: 24, Epoch: at.Epoch}, First: 21}
	if got, err := b.Head(t.Context(), "beats"); err != nil || got != want {
		t.Errorf("head = %+v, %v, want %+v", got, err, want)
	}
}
