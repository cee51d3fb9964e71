package durable

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"
)

func FuzzBatch(f *testing.F) {
	f.Add([]byte(`{"writes":[{"stream":"a","writer":"w","data":[1, "x"],"close":"error"},{"writer":"w","data":null}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		writes, _ := parseBatch(body)
		for _, w := range writes {
			a, err := w.addition()
			if err == nil && len(a.data) > 0 && !json.Valid(fmt.Appendf(nil, "[%s,%[1]s]", a.data)) {
				t.Errorf("the data %q cannot be joined with other values", a.data)
			}
		}
	})
}

func TestALeaseIsRenewedAndWaitsOutAnOutage(t *testing.T) {
	t.Parallel()
	d := &declared{Options: Options{Lease: time.Hour, Idle: time.Minute}}
	written := time.Now().Add(-20 * time.Minute).Truncate(time.Millisecond)
	leased := state{leased: true, written: written}
	if next, _ := d.decideRenewal(tail{state: leased}, "w"); next == nil {
		t.Error("a lease of which a third has passed was not renewed")
	}
	if next, _ := d.decideRenewal(tail{state: state{leased: true, written: time.Now()}}, "w"); next != nil {
		t.Error("a fresh lease was stored again")
	}
	for _, c := range []struct {
		state        state
		outage, want time.Duration
	}{
		{state{written: written}, time.Second, time.Minute},
		{leased, -time.Second, time.Hour},
		{leased, time.Minute, time.Hour + time.Minute},
		{leased, 10 * time.Minute, time.Hour + longestRetry},
	} {
		in := target{streams: &Streams{}, declared: d}
		in.streams.lastOutage.Store(written.Add(c.outage).UnixMilli())
		if got := in.abandonedAt(c.state).Sub(written); got != c.want {
			t.Errorf("leased %t, outage until %s: abandoned after %s, want %s", c.state.leased, c.outage, got, c.want)
		}
	}
}

// Nodes that know no leases may run beside those that do.
func TestAnEntryWithALeaseHasVersion1(t *testing.T) {
	t.Parallel()
	entry := (&state{leased: true, producers: []producer{{id: "w"}}}).encode(nil)
	if s, _, err := decode(entry); entry[0] != formatVersion || !s.leased || len(s.producers) != 1 || err != nil {
		t.Errorf("the entry %x is decoded as %+v, %v", entry, s, err)
	}
}

// Two writers whose ids are decoded alike would have each other's writes dropped as duplicates.
func TestWriterIDsAreWellFormed(t *testing.T) {
	for id, ok := range map[string]bool{`w`: true, `\ud83d\ude00`: true, `w\ud800`: false} {
		writes, err := parseBatch([]byte(`{"writes":[{"stream":"a","writer":"` + id + `"}]}`))
		if err == nil {
			_, err = writes[0].addition()
		}
		if (err == nil) != ok {
			t.Errorf("writer %s: %v, want accepted: %t", id, err, ok)
		}
	}
}
