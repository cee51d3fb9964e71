package live

import (
	"context"
	"encoding/json"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/query"
)

func TestRowLeavesWhenItsPolicyHasFailedForTenMinutes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		policy := func(_ json.RawMessage, r PolicyRow) (bool, error) {
			if title, _ := r.Value("title"); title.Text() == "bad" {
				return false, io.EOF
			}
			return true, nil
		}
		b := newBed(t, Options{})
		if err := b.e.DeclareWith(query.Definition{Name: "all", From: "items", Order: "id"}, policy); err != nil {
			t.Fatal(err)
		}
		b.db.Commit(put(item(1, 0, 0, "")), put(item(2, 0, 0, "")), put(item(3, 0, 0, "bad")))
		b.start()
		c := b.subscribe(b.acquire("all", "{}"))
		defer c.leave()
		for i, step := range []struct{ title, want string }{{"bad", "1 2"}, {"bad", "2"}, {"good", "1 2"}, {"bad", "1 2"}} {
			b.db.Commit(put(item(1, 0, 0, step.title)))
			time.Sleep(6 * time.Minute)
			synctest.Wait()
			if got := c.ids(); got != step.want {
				t.Errorf("step %d left %q, want %q", i, got, step.want)
			}
		}
	})
}

func TestPatchOfAWindowIsReplayedForTenMinutes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Options{}, query.Definition{Name: "last", From: "items", Order: "id DESC", Limit: 1})
		b.start()
		en := b.acquire("last", "{}")
		defer en.Release()
		time.Sleep(time.Hour)
		before := en.Version()
		b.db.Commit(put(item(1, 0, 0, "")))
		for _, want := range []bool{true, false} {
			time.Sleep(6 * time.Minute)
			if _, got := en.Since(before, 0); got != want {
				t.Errorf("Since = %t, want %t", got, want)
			}
		}
	})
}

// silentDatabase has a feed whose transactions lack their changes.
type silentDatabase struct{ feed.Database }

type silentSink struct{ feed.Sink }

func (d silentDatabase) Run(ctx context.Context, s feed.Sink) error {
	return d.Database.Run(ctx, silentSink{s})
}

func (s silentSink) Commit(tx *feed.Tx) {
	empty := *tx
	empty.Changes = nil
	s.Sink.Commit(&empty)
}

func TestChangeThatBypassesTheFeedShowsWithinADay(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := newBed(t, Options{},
			query.Definition{Name: "plain", From: "items", Order: "id"},
			query.Definition{Name: "shared", From: "items", Order: "id", Where: "org = 2", Visible: "org IN (SELECT org FROM other WHERE title = $actor.id)"})
		b.e.opts.Database = silentDatabase{b.db}
		other, grant := items("other").Name, item(1, 2, 0, "ann")
		b.db.Commit(put(item(1, 1, 0, "")), put(item(2, 2, 0, "")), feed.Write{Table: other, New: grant})
		b.start()
		var all []*client
		for _, name := range []string{"plain", "shared"} {
			en, err := b.e.Acquire(t.Context(), name, nil, json.RawMessage(`{"id":"ann"}`))
			if err != nil {
				t.Fatal(err)
			}
			c := b.subscribe(en)
			defer c.leave()
			all = append(all, c)
		}
		b.db.Commit(del(1), feed.Write{Table: other, Old: grant})
		for _, want := range []string{"1 2|2", "2|"} {
			time.Sleep(12*time.Hour + time.Second)
			synctest.Wait()
			if got := all[0].ids() + "|" + all[1].ids(); got != want {
				t.Errorf("the results are %q, want %q", got, want)
			}
		}
	})
}
