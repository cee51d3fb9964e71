package documents

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
)

// The row of a compaction is as large as its document and adds nothing, so an edit must not be
// rejected for the rows that are on their way.
func TestAnEditThatFitsWaitsForTheRowsOnTheirWay(t *testing.T) {
	t.Parallel()
	insertion := func(client byte, length int) *yupdate.Update {
		data := yupdate.AppendBytes([]byte{1, 1, client, 0, 4, 1, 1, 't'}, strings.Repeat("x", length))
		update, err := yupdate.Parse(append(data, 0))
		if err != nil {
			t.Fatal(err)
		}
		return update
	}
	for _, c := range []struct {
		coming, edit int
		want         verdict
	}{
		{0, 10, editQueued},
		{5000, 10, editUndecided},
		{0, 4000, editTooLarge},
		{5000, 4000, editTooLarge},
	} {
		d := &document{service: &Service{}}
		d.setStateLocked(insertion(1, 5000).Pack())
		d.inbox.bytes = c.coming
		m := &member{doc: d}
		m.decl.Store(&declaration{Options: Options{MaxBytes: 8000}})
		if got := m.measureLocked(insertion(2, c.edit)); got != c.want {
			t.Errorf("with %d bytes on their way, the verdict on %d more is %d, want %d", c.coming, c.edit, got, c.want)
		}
	}
}
