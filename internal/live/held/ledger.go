package held

import (
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
)

// Ledger estimates the memory of rows and of the structures around them. A row that several holders
// share counts once. The zero value is ready, and a nil ledger counts nothing. Only [Ledger.Bytes]
// and [Ledger.Add] may be called concurrently.
type Ledger struct {
	holders map[*row.Value]int32 // by the first cell of a row
	bytes   atomic.Int64
}

// entryBytes is what a row takes in the ledger itself.
const entryBytes = 24

// Bytes returns the present estimate.
func (l *Ledger) Bytes() int64 {
	if l == nil {
		return 0
	}
	return l.bytes.Load()
}

// Add counts bytes that are no row. A negative number takes them back.
func (l *Ledger) Add(bytes int) {
	if l != nil {
		l.bytes.Add(int64(bytes))
	}
}

// Hold counts one more holder of a row, who spends overhead bytes on it.
func (l *Ledger) Hold(r row.Row, overhead int) {
	if l == nil {
		return
	}
	if l.holders == nil {
		l.holders = map[*row.Value]int32{}
	}
	holders := l.holders[&r[0]]
	l.holders[&r[0]] = holders + 1
	if holders == 0 {
		overhead += entryBytes + rowstream.Size(r)
	}
	l.Add(overhead)
}

// Release undoes a call of Hold with the same arguments.
func (l *Ledger) Release(r row.Row, overhead int) {
	if l == nil {
		return
	}
	if holders := l.holders[&r[0]]; holders > 1 {
		l.holders[&r[0]] = holders - 1
	} else {
		delete(l.holders, &r[0])
		overhead += entryBytes + rowstream.Size(r)
	}
	l.Add(-overhead)
}
