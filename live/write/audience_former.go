package write

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/timing"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/internal/plans"
	"github.com/tidewire/tidewire/live/row"
)

// errFormerPending rolls a transaction back, so that the old versions of its rows can be read
// without a second connection.
var errFormerPending = errors.New("the old versions of the rows have to be read first")

// examineBefore finds what the actor could query just before the write, such as the title of a task
// that is now done and in no list. The transaction is still open and has locked its rows, so a
// snapshot has exactly their old versions.
//
// Behind a pooler, that snapshot could wait for the session of this very write. The write is then
// rolled back and repeated after the read, as it is if the read takes long.
func (a *audience) examineBefore(ctx context.Context, subjects []*subject) error {
	switch {
	case a.earlier != nil:
		for _, s := range subjects {
			s.takeFormer(a.earlier[s.subjectName])
		}
		return nil
	case !slices.ContainsFunc(subjects, a.needsFormer):
		return nil
	case sqlinfo.AttachedOf(a.w.db).Pooled:
		return errFormerPending
	}
	limited, cancel := context.WithTimeout(ctx, timing.OldRows.Duration())
	defer cancel()
	_ = a.examine(limited, subjects, true, a.inSnapshot) // A failure only leaves columns out.
	a.readFormer(limited, slices.DeleteFunc(slices.Clone(subjects), func(s *subject) bool {
		return !slices.ContainsFunc(s.witnesses, func(w witness) bool { return w.before })
	}))
	if limited.Err() != nil {
		return errFormerPending
	}
	return nil
}

// examineBetween is [audience.examineBefore] between two transactions. No row is locked, so the
// values are read first: one that was written after the actor lost the row is not among them.
func (a *audience) examineBetween(ctx context.Context) {
	a.earlier = a.subjects
	var subjects []*subject
	for _, s := range a.earlier {
		s.witnesses = nil
		if a.needsFormer(s) {
			subjects = append(subjects, s)
		}
	}
	a.readFormer(ctx, subjects)
	_ = a.examine(ctx, subjects, true, a.inSnapshot) // A failure only leaves columns out.
}

func (a *audience) needsFormer(s *subject) bool {
	return slices.ContainsFunc(s.conditional, func(v *view) bool { return a.w.mayRemoveFrom(v) && a.couldAdd(v, s) })
}

// takeFormer copies what was found for the same row between transactions, which may be nil.
func (s *subject) takeFormer(earlier *subject) {
	if earlier != nil {
		s.witnesses = append(s.witnesses, earlier.witnesses...)
		s.former = earlier.former
	}
}

func (a *audience) readFormer(ctx context.Context, subjects []*subject) {
	if len(subjects) == 0 {
		return
	}
	_ = a.w.db.Read(ctx, func(snapshot feed.Snapshot) error { // A failure only leaves columns out.
		for _, s := range subjects {
			if err := s.readFormer(ctx, snapshot); err != nil {
				return err
			}
		}
		return nil
	})
}

// mayRemoveFrom reports whether the write may take a row out of a view. Most cannot, and so need no
// second connection for a snapshot.
func (w *Write) mayRemoveFrom(v *view) bool {
	if w.def.SQL != nil || v.decision.view.AsRole || v.policy != nil || v.Query.Policy != nil {
		return true
	}
	return w.anyPlan(func(part *Write, p *plan) bool {
		isWritten := func(t *row.Table) bool { return t.Identity() == p.table.Identity() }
		o := p.origins.Load()
		if o == nil || len(o.triggers) > 0 || part.def.Delete || slices.ContainsFunc(v.q.InnerTables(), isWritten) {
			return true
		}
		if part.def.Insert != nil || !isWritten(v.table) {
			return false
		}
		for i, c := range v.table.Columns {
			isSet := slices.ContainsFunc(p.sets, func(s set) bool { return p.table.Columns[s.column].Name == c.Name })
			if v.q.Filter.Has(i) && (isSet || c.Computed && !slices.Contains(v.table.Key, i)) {
				return true
			}
		}
		return false
	})
}

// readFormer notes the committed values of the subject's cells.
func (s *subject) readFormer(ctx context.Context, snapshot rowReader) error {
	t := s.table
	key, _ := members(json.RawMessage(s.key)) // subjectOf has encoded it.
	keyed := make(row.Row, len(t.Columns))
	for i, c := range t.Key {
		var err error
		if keyed[c], err = valueOf(t.Columns[c].Type, key[plans.KeyParam+strconv.Itoa(i)]); err != nil {
			return err
		}
	}
	list := slices.Repeat([]string{"NULL"}, len(t.Columns))
	var read []int
	for _, c := range s.cells {
		if i := t.Column(c.column); i >= 0 {
			list[i] = sqltext.Quote(c.column)
			read = append(read, i)
		}
	}
	b := &builder{t: t}
	b.text("SELECT ", strings.Join(list, ", "), " FROM ", b.table())
	b.where(t.Key, keyed)
	rows, err := snapshot.Select(ctx, b.query())
	for _, old := range rows {
		for _, i := range read {
			s.former[cellOf(t.Columns[i].Name, row.AppendJSON(nil, t.Columns[i].Type, old[i]))] = true
		}
	}
	return err
}
