package documents

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
)

// Unreadable is a stored row that is not a Yjs update.
type Unreadable struct {
	ID    row.Value
	Cause error
	// Document has the values of [Tables.Identity], and Bytes is the size of the data. They are set
	// only by [ScanTable]. They outlast the id, which changes whenever the row is put back.
	Document []row.Value
	Bytes    int
	data     string // set only by [document.merge]
}

// errUnreadable is wrapped by the error of a document that must not be opened without such a row.
var errUnreadable = errors.New("a stored row of the document is not a Yjs update")

// IsUnreadable reports whether a load failed because of an [Unreadable] row.
func IsUnreadable(err error) bool { return errors.Is(err, errUnreadable) }

// checkReadable returns an error if the rows that were skipped may hold the document's content: if
// one is the largest, or the others refer to something that is missing. Users would take what is
// left for the document, and write into it.
func (ld *loader) checkReadable(table row.Name) error {
	for _, u := range ld.unreadable {
		if u.ID == ld.anchor {
			return &unreadableError{u, table}
		}
	}
	if len(ld.unreadable) > 0 && (!ld.merged.Inserts() || !ld.merged.IsComplete()) {
		return &unreadableError{ld.unreadable[0], table}
	}
	return nil
}

// unreadableError names the row because of which a document does not open.
type unreadableError struct {
	Unreadable
	table row.Name
}

func (e *unreadableError) Error() string {
	return fmt.Sprintf("%v: row %v: %v", errUnreadable, e.ID, e.Cause)
}

func (e *unreadableError) Unwrap() []error { return []error{errUnreadable, e.Cause} }

// Scan is the result of [ScanTable].
type Scan struct {
	Rows int
	// Partial means that the scan ended at its bound.
	Partial bool
	// Unreadable has the first rows that are not updates.
	Unreadable []Unreadable
}

var errScanEnded = errors.New("the scan has reached its bound")

// ScanTable looks for unreadable rows. It reads at most 256 MiB, and stops at the tenth.
func ScanTable(ctx context.Context, db feed.Database, t Tables) (Scan, error) {
	const mostBytes, mostFound = 256 << 20, 10
	l := &layout{Tables: t}
	all := l.statement("SELECT ", sqltext.Quote(l.idColumn().Name), ", data, ", quotedList(t.Identity()), " FROM ", sqltext.QuoteTable(t.Updates.Name))
	columns := []row.Column{l.idColumn(), l.computed(dataColumn, row.Bytes)}
	for _, name := range t.Identity() {
		columns = append(columns, t.Updates.Columns[t.Updates.Column(name)])
	}
	var scan Scan
	bytes := 0
	take := func(_ int, r row.Row) error {
		if bytes > mostBytes || len(scan.Unreadable) == mostFound {
			return errScanEnded
		}
		scan.Rows++
		bytes += len(r[1].Text()) + rowOverhead
		if _, err := yupdate.Parse([]byte(r[1].Text())); err != nil {
			scan.Unreadable = append(scan.Unreadable, Unreadable{ID: r[0], Cause: err, Document: slices.Clone(r[2:]), Bytes: len(r[1].Text())})
		}
		return nil
	}
	err := db.Read(ctx, func(snapshot feed.Snapshot) error {
		return rowstream.Select(ctx, snapshot, l.selection(all, columns...), rowstream.Sink{Take: take})
	})
	scan.Partial = errors.Is(err, errScanEnded)
	if scan.Partial {
		return scan, nil
	}
	return scan, err
}
