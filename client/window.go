package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// maxCursor bounds the bytes of a cursor, because an input has at most 16 KiB.
const maxCursor = 12 << 10

type cursor map[string]json.RawMessage

// position is the inputs that choose a window of a paginated query.
type position struct {
	limit   int // zero for the first size
	from    cursor
	reverse bool
}

// takePosition removes the position from an input. A limit that is no number stays, for the server
// to reject.
func takePosition(input map[string]json.RawMessage) (at position, err error) {
	if json.Unmarshal(input["limit"], &at.limit) == nil && at.limit > 0 {
		delete(input, "limit")
	}
	for name, into := range map[string]any{"from": &at.from, "reverse": &at.reverse} {
		if raw := input[name]; raw != nil && json.Unmarshal(raw, into) != nil {
			err = errors.Join(err, fmt.Errorf("the input %s cannot be %.64s", name, raw))
		}
		delete(input, name)
	}
	return at, err
}

// purpose is why a window was requested.
type purpose uint8

const (
	jumping  purpose = iota
	stepping         // it continues from the shown window
	centring         // it has the rows before one; one of them begins the window that is shown
)

type pageWindow struct {
	position
	purpose purpose
	query   *LiveQuery
}

// pageShape is what a pager reads of a query's shape.
type pageShape struct {
	Limit int
	Page  struct{ Size, Max int }
	Order struct {
		Keys []struct{ Column, Include string }
	}
}

// cursorOf returns the sort values of a row, or nil if it is no object. Before the order is known,
// the row is taken to have only these.
func (s pageShape) cursorOf(row json.RawMessage) cursor {
	var all cursor
	if json.Unmarshal(row, &all) != nil || all == nil || s.Order.Keys == nil {
		return all
	}
	from := cursor{}
	for _, k := range s.Order.Keys {
		from[k.Column] = all[k.Column]
		if k.Include != "" {
			var included cursor
			_ = json.Unmarshal(all[k.Include], &included) // without that row, the value is null
			from[k.Column] = included[strings.TrimPrefix(k.Column, k.Include+".")]
		}
	}
	return from
}

// sizeBelow returns the next size below a limit that the server offers, or zero.
func (s pageShape) sizeBelow(limit int) int {
	size := s.Page.Size
	if size == 0 || size >= limit {
		return 0
	}
	for 2*size < limit {
		size *= 2
	}
	return size
}

// windowRows are the rows of a window, in its own direction.
type windowRows struct {
	Result
	shape pageShape
	ahead bool // more rows follow
}

func (w *pageWindow) read() windowRows {
	w.query.c.mu.Lock()
	defer w.query.c.mu.Unlock()
	r := windowRows{Result: w.query.rows.resultLocked(nil), shape: w.query.rows.page}
	r.ahead = r.shape.Page.Max > 0 && len(r.Rows) >= max(r.shape.Limit, 2)
	if r.ahead {
		r.Rows = r.Rows[:len(r.Rows)-1]
	}
	return r
}

func (r windowRows) size() int { return r.shape.Limit - 1 }

// cursorAt returns the cursor of the row at an index, or of the nearest before it that fits into an
// input. It is nil if there are no rows.
func (r windowRows) cursorAt(index int) cursor {
	index = min(index, len(r.Rows)-1)
	if index < 0 {
		return nil
	}
	for i := index; i > 0; i-- {
		from, size := r.shape.cursorOf(r.Rows[i]), 0
		for _, value := range from {
			size += len(value)
		}
		if size <= maxCursor {
			return from
		}
	}
	return r.shape.cursorOf(r.Rows[index])
}

// step returns the next window in a direction, with at most so many rows. A window doubles where it
// is for as long as it may. After that it moves so that half of the new window is shown already.
func (w *pageWindow) step(reverse bool, most int) *pageWindow {
	rows := w.read()
	size := rows.size()
	next := &pageWindow{position: position{limit: min(2*size, most), from: w.from, reverse: reverse}, purpose: stepping}
	anchor := size - (next.limit+1)/2
	if reverse != w.reverse {
		anchor = next.limit / 2
	} else if next.limit > size {
		return next
	}
	if from := rows.cursorAt(max(anchor, 1)); from != nil {
		next.from = from
	}
	return next
}
