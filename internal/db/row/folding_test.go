package row_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
)

func TestFoldingRulesOutOnlyWhatNoCollationMatches(t *testing.T) {
	for _, c := range []struct {
		a, b  string
		least row.Folding // the first under which the texts may be equal
	}{
		{"open", "open", row.FoldsNothing},
		{"é", "é", row.FoldsNothing},
		{"open", "open  ", row.FoldsPadding},
		{"open", "Open ", row.FoldsCase},
		{"strasse", "straße", row.FoldsCase},
		{"open", "op\x00en", row.FoldsCase},
		{"é", "ü", row.FoldsCase},
		{"open", " open", row.FoldsAnything},
		{"open", "open\n", row.FoldsAnything},
		{"v", "w", row.FoldsAnything},
	} {
		a, b := row.TextValue(c.a), row.TextValue(c.b)
		for f := row.FoldsNothing; f <= row.FoldsAnything; f++ {
			meet := f.Key(a) == f.Key(b) || f.Key(a) == row.AnyText || f.Key(b) == row.AnyText
			if got, want := f.MayEqual(a, b), f >= c.least; got != want || meet != want {
				t.Errorf("%q and %q under %d: MayEqual = %v and the keys meet = %v, want %v",
					c.a, c.b, f, got, meet, want)
			}
			if f.MayEqual(a, row.Value{}) {
				t.Errorf("%q may equal NULL under %d", c.a, f)
			}
		}
	}
}
