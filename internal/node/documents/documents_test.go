package documents

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
)

func TestCompactionLeavesRowsThatDwarfTheRest(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		sizes    []int64
		document int
		want     []int64
	}{
		{[]int64{20, 3000, 30}, 3000, []int64{3000, 30, 20}},
		{[]int64{1e6, 1e5, 30, 20}, 1e6, []int64{30, 20}},
		{[]int64{1e6, 1e5, 6e4, 20}, 1e6, []int64{1e5, 6e4, 20}},
		{[]int64{1e6, 6e5, 20}, 1e6, []int64{1e6, 6e5, 20}},
		{[]int64{1e6, 20}, 1e3, []int64{1e6, 20}}, // most of it was deleted
		{[]int64{2e6, 15e5, 30, 20}, 35e5, []int64{30, 20}},
		{[]int64{2e6, 15e5, 20}, 25e5, []int64{2e6, 15e5, 20}},
		{[]int64{1e6, 20}, 8e5, []int64{1e6, 20}},
	} {
		var rows []row.Row
		for _, size := range c.sizes {
			rows = append(rows, row.Row{row.IntValue(size), row.IntValue(size)})
		}
		var got []int64
		for _, r := range worthMerging(rows, c.document) {
			got = append(got, r[0].Int())
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("of %v, %v are merged, want %v", c.sizes, got, c.want)
		}
	}
}

func TestACursorBelongsToItsFirstUser(t *testing.T) {
	t.Parallel()
	ann, annAgain, eve := &member{actor: "ann"}, &member{actor: "ann"}, &member{actor: "eve"}
	guest, otherGuest := &member{}, &member{}
	var all cursors
	for i, step := range []struct {
		from *member
		cursor
		want cursorOutcome
	}{
		{ann, cursor{Client: 1, Clock: 1, State: "1"}, cursorAccepted},
		{eve, cursor{Client: 1, Clock: 9, State: "2"}, cursorIgnored},
		{eve, cursor{Client: 1, Clock: 9}, cursorIgnored},
		{annAgain, cursor{Client: 1, Clock: 1, State: "1"}, cursorIgnored},
		{annAgain, cursor{Client: 1, Clock: 2}, cursorIgnored},
		{annAgain, cursor{Client: 1, Clock: 2, State: "3"}, cursorAccepted},
		{annAgain, cursor{Client: 1, Clock: 2}, cursorAccepted},
		{eve, cursor{Client: 1, Clock: 9, State: "4"}, cursorIgnored},
		{ann, cursor{Client: 1, Clock: 2, State: "3"}, cursorOutdated},
		{ann, cursor{Client: 1, Clock: 3, State: "3"}, cursorAccepted},
		{guest, cursor{Client: 2, Clock: 1, State: "5"}, cursorAccepted},
		{otherGuest, cursor{Client: 2, Clock: 2, State: "6"}, cursorIgnored},
	} {
		if got := all.offer(step.from, step.cursor, time.Unix(10, 0)); got != step.want {
			t.Errorf("step %d: outcome %d, want %d", i, got, step.want)
		}
	}
	now := time.Unix(20, 0)
	if all.hear(cursor{Client: 1, Clock: 9, State: "7", Actor: "eve", Since: now.UnixMicro()}, now) {
		t.Error("a later claim from another node was accepted")
	}
	if !all.hear(cursor{Client: 2, Clock: 1, State: "8", Actor: "bob", Since: 1}, now) {
		t.Error("an earlier claim from another node was ignored")
	}
	all.expire(now.Add(cursorLifetime + time.Second))
	if local, remote := all.byClient[1].State, all.byClient[2].State; local != "3" || remote != "" {
		t.Errorf("after the lifetime the states are %q and %q, want only the local one", local, remote)
	}
}

func FuzzCursors(f *testing.F) {
	f.Add([]byte("\x02\x01\x01\x02{}\x02\x05\x04null"))
	f.Fuzz(func(t *testing.T, data []byte) {
		parsed, err := parseCursors(data)
		if err != nil {
			return
		}
		message := cursorMessage(parsed)
		// The type and the length of the byte array come first.
		start := 2 + slices.IndexFunc(message[1:], func(b byte) bool { return b < 0x80 })
		if again, err := parseCursors(message[start:]); err != nil || !slices.Equal(again, parsed) {
			t.Errorf("%v came back as %v, %v", parsed, again, err)
		}
	})
}

func TestCompactionBoundsTheDataOfATransaction(t *testing.T) {
	t.Parallel()
	var sizes []row.Row
	for _, size := range []int64{500, 60, 40, 30, 1} {
		sizes = append(sizes, row.Row{row.IntValue(size), row.IntValue(size)})
	}
	if got, want := fmt.Sprint(transactionsOf(sizes, 100)), "[[[500 500]] [[60 60] [40 40]] [[30 30] [1 1]]]"; got != want {
		t.Errorf("transactions = %s, want %s", got, want)
	}
}
