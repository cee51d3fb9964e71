package batch_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/batch"
)

func TestCopiesShareOnlyEqualRowsAndStayBounded(t *testing.T) {
	table := &row.Table{Key: []int{0}, Columns: make([]row.Column, 2)}
	var copies batch.Copies
	share := func(id int64, text string) *row.Value {
		return &copies.Share(table, row.Row{row.IntValue(id), row.TextValue(text)})[1]
	}
	if first := share(1, "a"); share(1, "a") != first {
		t.Error("an equal row was not shared")
	}
	other := share(1, "b")
	if other.Text() != "b" {
		t.Errorf("a row with the same key became %q", other.Text())
	}
	large := strings.Repeat("x", 1<<20)
	for id := range int64(16) {
		share(2+id, large)
	}
	if share(1, "b") == other {
		t.Error("a row was remembered behind 16 MiB of others")
	}
}

// The test counts allocated bytes, so it does not run in parallel.
func TestCopiesAllocateLittleForARow(t *testing.T) {
	table := &row.Table{Key: []int{0}, Columns: make([]row.Column, 1)}
	rows := make([]row.Row, 50_000)
	for i := range rows {
		rows[i] = row.Row{row.IntValue(int64(i))}
	}
	for _, c := range []struct {
		name   string
		copies *batch.Copies
		most   uint64
	}{{"nil", nil, 0}, {"zero value", &batch.Copies{}, 130}} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for _, r := range rows {
			c.copies.Share(table, r)
		}
		runtime.ReadMemStats(&after)
		if each := (after.TotalAlloc - before.TotalAlloc) / uint64(len(rows)); each > c.most {
			t.Errorf("%s: a row takes %d bytes, want at most %d", c.name, each, c.most)
		}
	}
}
