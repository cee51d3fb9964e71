package write

import (
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

func TestOnlyThePresentTimeIsPredicted(t *testing.T) {
	at := time.Date(2026, 3, 4, 23, 0, 0, 0, time.UTC)
	for kind, values := range map[row.Kind]struct{ present, other string }{
		row.Date:        {`"2026-03-05"`, `"2026-03-08"`},
		row.Timestamp:   {`"2026-03-05T04:30:01"`, `"2026-03-04T23:07:00"`},
		row.TimestampTZ: {`"2026-03-04T23:00:01Z"`, `"2026-03-04T22:00:00Z"`},
		row.Text:        {`"2026-03-04 23:00:01"`, `"secret"`},
	} {
		c := row.Column{Type: row.Type{Kind: kind}}
		for _, text := range []string{values.present, values.other} {
			stored, err := valueOf(c.Type, []byte(text))
			if got := isPresentTime(c, timeformat.Auto, at, stored); err != nil || got != (text == values.present) {
				t.Errorf("%v %s: got %v, %v", kind, text, got, err)
			}
		}
	}
}
