package live

import (
	"errors"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
)

// This file ends the reads of results that are too large, while their rows arrive.
//
// A reading that exceeds a limit frees its rows and discards those that follow. If they are many,
// the statement is cancelled: that reading fails with [ErrRows], and the unfinished ones that
// shared its snapshot are read again. A single row that is too large is not received at all. Nobody
// knows whose it is in a batch, so the batch is halved until its reading is alone.

// exceedBytes rejects the result for its size.
func (rd *reading) exceedBytes() {
	rd.err = fmt.Errorf("%w: %s: more than %d bytes", ErrRows, rd.plan.q.Definition.Name, rd.en.e.opts.MaxEntryBytes)
	rd.res.images = nil
}

// fail notes the error of a statement. After a cancellation, a reading that is within its limits
// has no error, and is read again.
func (rd *reading) fail(err error) {
	switch {
	case errors.Is(err, rowstream.ErrRowTooLarge):
		rd.exceedBytes()
	case !errors.Is(err, rowstream.ErrAbandoned):
		rd.err = err
	case rd.includes != nil && rd.includes.Exceeded != "":
		rd.err = fmt.Errorf("%w: %s: %s", ErrRows, rd.plan.t.def.Name, rd.includes.Exceeded)
	}
}

// rejected reports whether no reading of the question wants more rows.
func (q *question) rejected() bool {
	return !slices.ContainsFunc(q.readings, func(rd *reading) bool { return rd.err == nil })
}

// sinkOf returns a sink whose inputs are some questions of one plan. It calls add with the rows
// that are wanted.
func sinkOf(questions []*question, add func(*question, row.Row)) rowstream.Sink {
	var waste rowstream.Waste
	last := questions[0].readings[0] // of the previous row
	take := func(i int, r row.Row) error {
		q := questions[i]
		last = q.readings[0]
		if q.rejected() {
			last.en.e.stats.rowsRead.Add(1)
			return waste.Discard(r)
		}
		add(q, r)
		return nil
	}
	rowLimit := func() int {
		most := last.en.e.opts.MaxEntryBytes
		switch {
		case last.en.ident.t.policy != nil, last.full(): // The row may not become part of the result.
			return 0
		case len(questions) > 1: // The row may be the first of another question.
			return most
		}
		return max(1, most-last.bytes)
	}
	return rowstream.Sink{Take: take, RowLimit: rowLimit}
}
