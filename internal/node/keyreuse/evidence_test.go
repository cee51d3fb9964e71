package keyreuse

import (
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
)

func TestTablesInWhichAReuseCanGoUnnoticed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		key, other row.Column
		want       bool
	}{
		"a slug":             {want: true},
		"a constant key":     {key: row.Column{Default: "'main'::text"}, want: true},
		"a serial":           {key: row.Column{Default: "nextval('ids'::regclass)"}},
		"an identity":        {key: row.Column{Computed: true}},
		"a uuid":             {key: row.Column{Type: row.Type{Name: "uuid"}}},
		"a created_at":       {other: row.Column{Name: "created_at", Default: "now()"}},
		"one that ORMs set":  {other: row.Column{Name: "createdAt"}},
		"a constant time":    {other: row.Column{Name: "created_at", Default: "'2020-01-01'::timestamp with time zone"}, want: true},
		"an unreadable time": {other: row.Column{Name: "created_at", Unreadable: true}, want: true},
	} {
		table := &row.Table{Engine: row.PostgreSQL, Columns: []row.Column{c.key, c.other}, Key: []int{0}}
		if got := MayMissReuse(table); got != c.want {
			t.Errorf("%s: MayMissReuse = %t, want %t", name, got, c.want)
		}
	}
}

// The replay is minutes after the insert, which may have been made in the second of the first row.
func TestReplayedInsertIsNotDatedAtItsReplay(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	created, replay := creation{Column: "created_at text", Millis: at.UnixMilli()}, at.Add(7*time.Minute)
	for lastSeen, isWithheld := range map[time.Duration]bool{0: true, time.Minute: false} {
		r := &revision{Ledger: New(nil, Options{}), basis: &basis{Basis: rowcheck.Basis{Columns: []string{"org"}}}}
		o := owner{Columns: digests{"org": "acme"}, Created: created}
		save := rowEvent{op: feed.Update, isSave: true, replayed: true, receivedAt: replay, created: created, columns: digests{"org": "other"}}
		r.revise(&o, []rowEvent{save}, "", period{at.Add(lastSeen), replay})
		if got := !o.ForeignUntil.IsZero(); got != isWithheld {
			t.Errorf("a row last seen at the age of %v: withheld = %t, want %t", lastSeen, got, isWithheld)
		}
	}
}
