package held_test

import (
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/held"
)

func TestCopiesShareNoMemoryWithTheirMessage(t *testing.T) {
	t.Parallel()
	for kind, text := range map[row.Kind]string{
		row.Text: "text", row.JSON: `{"a":1}`, row.Array: "{1,2}", row.Opaque: "(1,2)", row.Numeric: "-1.50", row.Enum: "open",
		row.Bytes: `\x6162`, row.UUID: "123e4567-e89b-12d3-a456-426614174000", row.Int: "7",
	} {
		message := strings.Clone(text)
		v, err := row.ParseText(row.Type{Kind: kind, Labels: []string{"open"}}, message)
		if err != nil {
			t.Fatal(err)
		}
		kept := held.Row(row.Row{v, v, row.AbsentValue()}, row.Mask{}.With(0).With(2))
		if want := (row.Row{v, {}, row.AbsentValue()}); !slices.Equal(kept, want) {
			t.Errorf("%s: Row = %v, want %v", kind, kept, want)
		}
		if unsafe.StringData(kept[0].Text()) == unsafe.StringData(message) {
			t.Errorf("%s: the copy points into the message", kind)
		}
	}
}

func TestLedgerCountsASharedRowOnce(t *testing.T) {
	t.Parallel()
	var l held.Ledger
	r := row.Row{row.TextValue(strings.Repeat("x", 1000))}
	l.Hold(r, 10)
	first := l.Bytes()
	l.Hold(r, 10)
	if first < 1010 || l.Bytes() != first+10 {
		t.Errorf("one holder takes %d bytes and two take %d, want the row once and 10 for each", first, l.Bytes())
	}
	l.Release(r, 10)
	l.Release(r, 10)
	if l.Bytes() != 0 {
		t.Errorf("%d bytes remain without holders", l.Bytes())
	}
}
