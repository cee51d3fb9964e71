package batch_test

import (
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
