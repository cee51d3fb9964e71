package endpoints

import (
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

func TestOnlyATimeThatAdvancesCountsAsTheRequestsOwnWrite(t *testing.T) {
	t.Parallel()
	now := time.Now()
	earlier := now.Add(-time.Hour)
	stamp, number, text := row.TimeValue, row.IntValue, row.TextValue
	null, absent := row.Value{}, row.AbsentValue()
	table := &row.Table{Columns: []row.Column{{Name: "set"}}}
	for name, c := range map[string]struct {
		old, new row.Value
		want     origin
	}{
		"no change":               {text("paid"), text("paid"), own},
		"an unchanged long value": {absent, absent, own},
		"a timestamp":             {stamp(earlier), stamp(now), own},
		"Unix seconds":            {number(earlier.Unix()), number(now.Unix()), own},
		"Unix milliseconds":       {number(earlier.UnixMilli()), number(now.UnixMilli()), own},
		"a time as text":          {text("2027-01-08 10:00:00"), text("2027-01-08T10:00:00.5Z"), own},
		"a status":                {text("open"), text("paid"), doubtful},
		"a counter":               {number(1), number(2), doubtful},
		"a large number":          {number(7e9), number(8e9), doubtful},
		"a first time":            {null, stamp(now), doubtful},
		"a cleared time":          {stamp(now), null, doubtful},
		"an earlier time":         {stamp(now), stamp(earlier), doubtful},
		"an unknown old value":    {absent, stamp(now), doubtful},
		"a text with a time":      {text("2027-01-08 10:00:00 a"), text("2027-01-08 11:00:00 b"), doubtful},
	} {
		update := feed.Change{Op: feed.Update, Table: table, Old: row.Row{c.old}, New: row.Row{c.new}}
		written := ownWrite{columns: []string{"set"}}
		if got := written.originOf(&change{Change: update}); got != c.want {
			t.Errorf("%s has the origin %d, want %d", name, got, c.want)
		}
	}
}
