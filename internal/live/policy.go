package live

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/window"
)

// Policy decides whether an actor may see a row. Calls come from several goroutines at a time.
// It is also asked about a row that has just left a result, to tell a move from a revocation.
//
// An error means that the policy could not decide. The row then stays as it was, shown or not. The
// failure is counted and logged, and the entry is read again after [Options.Retry]. After ten
// minutes of failures, the row leaves the result until the policy allows it.
type Policy func(actor json.RawMessage, r PolicyRow) (visible bool, err error)

// PolicyRow is a row as a [Policy] sees it: all columns of the table.
type PolicyRow struct {
	Table *row.Table
	Row   row.Row
}

// Value returns the value of a column. It is false if the table has no such column.
func (r PolicyRow) Value(column string) (row.Value, bool) {
	i := r.Table.Column(column)
	if i < 0 {
		return row.Value{}, false
	}
	return r.Row[i], true
}

// allows asks the policy about a row, and counts the outcome.
func (en *Entry) allows(t *row.Table, r row.Row) (visible bool, err error) {
	if en.ident.t.policy == nil {
		return true, nil
	}
	visible, err = en.askPolicy(PolicyRow{t, r})
	switch {
	case err != nil:
		en.e.stats.policyErrors.Add(1)
		en.ident.t.undecided(en.e, err)
	case !visible:
		en.e.stats.denied.Add(1)
	}
	return visible, err
}

func (en *Entry) askPolicy(r PolicyRow) (visible bool, err error) {
	defer func() {
		if p := recover(); p != nil {
			visible, err = false, fmt.Errorf("live: the policy of %s panicked: %v", en.ident.t.def.Name, p)
		}
	}()
	for i, v := range r.Row {
		if v.Kind() == row.Absent {
			return false, fmt.Errorf("live: the value of column %s is not known", r.Table.Columns[i].Name)
		}
	}
	return en.ident.t.policy(en.attributes, r)
}

// undecided logs that a policy could not decide. It logs at most once in ten seconds for each
// query, because bad data can make a policy fail for every row and every actor.
func (tp *template) undecided(e *Engine, err error) {
	n := tp.failures.Add(1)
	now, last := e.now(), tp.warned.Load()
	if last != 0 && now-last < int64(10*time.Second) || !tp.warned.CompareAndSwap(last, max(now, 1)) {
		return
	}
	e.log.Warn("row policy evaluation failed", "query", tp.def.Name, "times", n, "error", err)
}

// held returns the row that the entry has under a key, or nil.
func (en *Entry) held(key row.Value) *window.Image {
	en.logMu.Lock()
	defer en.logMu.Unlock()
	if en.win == nil {
		return nil
	}
	return en.win.Get(key)
}

// lastSeen returns the row that stands in for one about which the policy cannot decide, or nil.
func (rd *reading) lastSeen(key row.Value) *window.Image {
	en := rd.en
	img := en.held(key)
	if img == nil {
		return nil
	}
	rd.undecidedHeld = true
	now := max(en.e.now(), 1)
	en.undecidedSince.CompareAndSwap(0, now)
	if time.Duration(now-en.undecidedSince.Load()) >= timing.Undecided.Duration() {
		return nil
	}
	return img
}
