package live

import (
	"errors"
	"sync"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/query"
)

func TestRedeclaredQueriesCountTowardTheRunningEnginesLimit(t *testing.T) {
	t.Parallel()
	db := feed.NewMemory(items("items"))
	running := New(Options{Database: db, MaxEntries: 1})
	staged := New(Options{Database: db})
	if err := staged.Declare(query.Definition{Name: "q", From: "items", Where: "org = $org"}); err != nil {
		t.Fatal(err)
	}
	running.Redeclare(staged, nil)()
	var run sync.WaitGroup
	t.Cleanup(run.Wait)
	run.Go(func() { _ = running.Run(t.Context()) }) // Acquire fails if Run does.

	if _, err := running.Acquire(t.Context(), "q", []byte(`{"org":1}`), nil); err != nil {
		t.Fatal(err)
	}
	if _, err := running.Acquire(t.Context(), "q", []byte(`{"org":2}`), nil); !errors.Is(err, ErrEntries) {
		t.Errorf("Acquire beyond the limit = %v, want %v", err, ErrEntries)
	}
}
