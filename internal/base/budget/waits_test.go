package budget_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/base/budget"
)

// Many things hang, one after the other. There is always a place for what does not.
func TestWhatHangsLeavesPlaces(t *testing.T) {
	t.Parallel()
	w := budget.NewWaits(1000)
	for i := range 8 {
		var hangs budget.Line
		n := 0
		for {
			if _, ok := w.Enter(&hangs, false); !ok {
				break
			}
			n++
		}
		if i == 0 && n != 500 {
			t.Errorf("a line takes %d of 1,000 places, want half", n)
		}
		var calm budget.Line
		leave, ok := w.Enter(&calm, false)
		if !ok {
			t.Fatalf("with %d that hang, nothing else gets a place", i+1)
		}
		leave()
		if _, ok := w.Enter(&hangs, true); !ok {
			t.Fatal("a command that must be served is refused")
		}
	}
}
