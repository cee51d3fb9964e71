package write

import (
	"context"
	"errors"
	"slices"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// errFormerPending rolls a transaction back, so that the old versions of its rows can be read
// without a second connection.
var errFormerPending = errors.New("the old versions of the rows have to be read first")

// examineBefore finds what the actor could query just before the write, such as the title of a task
// that is now done and in no list. The transaction is still open and has locked its rows, so a
// snapshot has exactly their old versions.
//
// That takes a second connection, for which the write never waits. If none is free, or the read
// meets a lock or takes long, the write is rolled back and repeated after the read. Behind a pooler
// it always is, because nothing tells whether a session is free.
func (a *audience) examineBefore(ctx context.Context, subjects []*subject) error {
	switch {
	case a.earlier != nil:
		for _, s := range subjects {
			s.takeFormer(a.earlier[s.subjectName])
		}
		return nil
	case !slices.ContainsFunc(subjects, a.needsFormer):
		return nil
	case sqlinfo.IsPooled(a.w.db):
		return errFormerPending
	}
	limited, cancel := context.WithTimeout(ctx, timing.OldRows.Duration())
	defer cancel()
	limited = lanes.With(limited, lanes.Work{Repeat: lanes.ByCaller, Access: true, Second: true})
	if err := a.examine(limited, subjects, true, a.inSnapshot); err != nil {
		return errFormerPending
	}
	witnessed := slices.DeleteFunc(slices.Clone(subjects), func(s *subject) bool {
		return !slices.ContainsFunc(s.witnesses, func(w witness) bool { return w.before }) && !s.hasReplacedCell()
	})
	if err := a.readFormer(limited, witnessed); err != nil {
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
	// A failure only leaves columns out.
	_ = a.readFormer(ctx, subjects)
	_ = a.examine(ctx, subjects, true, a.unlessSlow)
}

func (a *audience) needsFormer(s *subject) bool {
	return slices.ContainsFunc(s.conditional, func(v *view) bool { return a.w.mayRemoveFrom(v) && a.couldAdd(v, s) })
}

// takeFormer copies what was found for the same row between transactions, which may be nil.
func (s *subject) takeFormer(earlier *subject) {
	if earlier != nil {
		s.witnesses = append(s.witnesses, earlier.witnesses...)
		s.former = earlier.former
		s.isNew = earlier.isNew
	}
}

// readFormer notes the committed values of the subjects' cells.
func (a *audience) readFormer(ctx context.Context, subjects []*subject) error {
	if len(subjects) == 0 {
		return nil
	}
	statements, err := selectCommitted(subjects)
	if err != nil {
		return err
	}
	err = a.w.db.Read(ctx, func(snapshot feed.Snapshot) error {
		_, err := selectEach(ctx, snapshot, statements)
		return err
	})
	for _, s := range subjects {
		s.isNew = err == nil && len(s.former) == 0
	}
	return err
}

// pipelinedSnapshot runs several statements in one round trip.
type pipelinedSnapshot interface {
	SelectEach(ctx context.Context, statements []sqltx.Statement) ([]sqltx.Result, error)
}

// selectEach returns the results of statements, up to the first error.
func selectEach(ctx context.Context, snapshot rowReader, statements []sqltx.Statement) (results []sqltx.Result, err error) {
	if pipelined, ok := snapshot.(pipelinedSnapshot); ok {
		return pipelined.SelectEach(ctx, statements)
	}
	for _, s := range statements {
		rows, err := snapshot.Select(ctx, s.Select)
		for ; err == nil && s.Sink != nil && len(rows) > 0; rows = rows[1:] {
			err = s.Sink.Take(0, rows[0])
		}
		if err != nil {
			return results, err
		}
		results = append(results, sqltx.Result{Rows: rows})
	}
	return results, nil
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
