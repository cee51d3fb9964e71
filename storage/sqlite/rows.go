package sqlite

import (
	"cmp"
	"math"

	"github.com/tidewire/tidewire/internal/db/rowstream"
)

// stream passes the rows of a query to a sink, and resets the statement.
func (s *statement) stream(to rowstream.Sink) (err error) {
	defer recoverOutOfMemory(&err)
	defer s.done() // After such a panic it resets the statement, and then panics too.
	for columns := s.ColumnCount(); s.Step(); {
		r, fits := s.cellsWithin(0, columns, cmp.Or(to.MaxRowBytes(), math.MaxInt))
		if !fits {
			return rowstream.ErrRowTooLarge
		}
		if err := to.Take(0, r); err != nil {
			return err
		}
	}
	return s.Err()
}

// outOfMemory is the text of the error with which the driver panics. It does not export the value.
const outOfMemory = "sqlite3: out of memory"

// recoverOutOfMemory makes an error of a row that does not fit into the 256 MiB that the driver
// allows a connection. It must be deferred.
func recoverOutOfMemory(err *error) {
	p := recover()
	if failure, ok := p.(error); ok && failure.Error() == outOfMemory {
		*err = rowstream.ErrRowTooLarge
	} else if p != nil {
		panic(p)
	}
}
