package query

import (
	"time"

	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// This file lets a filter compare a time column of SQLite with an instant. Such a column has no
// type: it may hold 2027-03-02 12:00:00, 2027-03-02T12:00:00.000Z or Unix milliseconds, and as text
// none of these compares correctly with another. So the database reads each stored value as an
// instant, by the same SQL as in a comparison with $now.

// holdsUntypedTimes reports whether the column's declaration or default says that it holds times,
// in a database that does not compare them as such.
func (c filterColumn) holdsUntypedTimes() bool {
	return isDynamic(c.Type) && timeformat.Of(c.Column) != timeformat.Auto
}

// compareInstants makes a leaf read its column as instants, which only the database does.
func (c *compiler) compareInstants(n *node) *node {
	column := *c.q.terms[n.col].Column
	n.instants = timeformat.ReaderOf(column)
	n.instants.Precision = time.Millisecond
	return c.rerun(n, "column %s: the database reads its values as instants", column.Name)
}

// instantTest writes a leaf of [compiler.compareInstants].
func (w *writer) instantTest(n *node) {
	given, _ := w.in.resolve(n.arg)                 // Bind has resolved it before.
	at, _ := time.Parse(time.RFC3339, given.Text()) // The filter's parser has checked it.
	value := w.captured(func() { w.column(n.col) })
	w.instantLeaf(n, clock{reader: n.instants}, value, at, at)
}
