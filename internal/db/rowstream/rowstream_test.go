package rowstream_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
)

// collecting is the snapshot of a database that cannot stream. It has three rows of 100 bytes.
type collecting struct{ feed.Snapshot }

var hundredBytes = row.Row{row.TextValue(strings.Repeat("x", 68))}

func (collecting) Select(context.Context, feed.Select) ([]row.Row, error) {
	return []row.Row{hundredBytes, hundredBytes, hundredBytes}, nil
}

func (collecting) SelectMany(_ context.Context, _ feed.Batch, f func(int, row.Row)) error {
	for i := range 3 {
		f(i, hundredBytes)
	}
	return nil
}

func TestABudgetAlsoBoundsASnapshotThatCannotStream(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		bytes, rows int
		err         error
	}{{300, 3, nil}, {299, 2, rowstream.ErrAbandoned}, {0, 0, rowstream.ErrAbandoned}} {
		var one, many []row.Row
		err := rowstream.Select(t.Context(), collecting{}, feed.Select{}, (&rowstream.Budget{Bytes: c.bytes}).Collect(&one))
		if len(one) != c.rows || !errors.Is(err, c.err) {
			t.Errorf("Select within %d bytes = %d rows, %v; want %d, %v", c.bytes, len(one), err, c.rows, c.err)
		}
		err = rowstream.SelectMany(t.Context(), collecting{}, feed.Batch{}, (&rowstream.Budget{Bytes: c.bytes}).Collect(&many))
		if len(many) != c.rows || !errors.Is(err, c.err) {
			t.Errorf("SelectMany within %d bytes = %d rows, %v; want %d, %v", c.bytes, len(many), err, c.rows, c.err)
		}
	}
}
