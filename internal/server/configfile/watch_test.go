package configfile

import (
	"errors"
	"testing"
	"time"
)

func TestWatchWaitsForAStableFileAndRetriesARejectedOne(t *testing.T) {
	t.Parallel()
	w, now := Watch{Tried: Content{Data: "old"}}, time.Unix(0, 0)
	for i, step := range []struct {
		after    time.Duration
		data     string
		due      bool
		rejected bool
	}{
		{data: "old"},
		{data: "old"},
		{data: "ne"},
		{data: "new"},
		{data: "new", due: true, rejected: true},
		{data: "new", after: watchRetry - time.Second},
		{data: "new", after: time.Second, due: true},
		{data: "new", after: time.Hour},
	} {
		now = now.Add(step.after)
		due := w.Due(Content{Data: step.data}, now)
		if due != step.due {
			t.Fatalf("step %d: due = %v, want %v", i, due, step.due)
		}
		if step.rejected {
			w.Reloaded(Content{Data: step.data}, errors.New("invalid"), now)
		} else if due {
			w.Reloaded(Content{Data: step.data}, nil, now)
		}
	}
}
