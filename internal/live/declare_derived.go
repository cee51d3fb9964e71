package live

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live/window"
	"github.com/tidewire/tidewire/internal/query"
)

// DeclareSet declares a named set, before the queries that use it are compiled.
func (e *Engine) DeclareSet(s query.Set) error {
	return e.declared.declareSet(s)
}

func (d *declarations) declareSet(s query.Set) error {
	if err := s.Check(); err != nil {
		return query.Errorf("set", s.Name, "%w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.names.Sets = with(d.names.Sets, s.Name, s)
	return nil
}

// derivedSchema is that of the placeholder tables of derived queries. No change names such a table,
// so their entries learn of changes through their watches alone.
const derivedSchema = "(query)"

// describe describes a table, or returns the placeholder of a derived query.
func (d *declarations) describe(ctx context.Context, name row.Name) (*row.Table, error) {
	if name.Schema != derivedSchema {
		return dbschema.In(ctx, d.db).Table(ctx, name)
	}
	t, _ := d.placeholders.LoadOrStore(name, &row.Table{Name: name, Engine: d.db.Engine()})
	return t.(*row.Table), nil
}

// analysis is the database's answer about a statement.
type analysis struct {
	info *sqlinfo.Select
	err  error
}

// recordAnalyses makes the catalog keep the database's answers. After stop it gives only those.
func (r *resolved) recordAnalyses(unavailable *error) (stop func()) {
	ask := r.Analyze
	if ask != nil {
		r.Analyze = func(sql string) (*sqlinfo.Select, error) {
			a, asked := r.analyses[sql]
			if !asked && ask == nil {
				return nil, feed.ErrAltered
			} else if !asked {
				if a.info, a.err = ask(sql); a.err != nil && !errors.Is(a.err, sqlinfo.ErrRejected) {
					*unavailable = a.err
				}
				r.analyses = with(r.analyses, sql, a)
			}
			return a.info, a.err
		}
	}
	return func() { ask = nil }
}

// sqlReaderLocked names a compiled SQL query that reads a table, and so would miss a new entity.
func (d *declarations) sqlReaderLocked(table string) string {
	for name, tp := range d.templates {
		p := tp.plan.Load()
		if p != nil && tp.def.SQL != "" && slices.ContainsFunc(p.q.InnerTables(), func(t *row.Table) bool { return d.tableName(t.Name.String()) == table }) {
			return name
		}
	}
	return ""
}

// numberEqualRows gives each row of a result of SQL a key of its own in the window. A declared key
// that repeats is an error.
func (rd *reading) numberEqualRows() {
	def := &rd.plan.q.Definition
	seen := make(map[row.Value]bool, len(rd.res.images))
	repeats := map[row.Value]int{}
	for i, img := range rd.res.images {
		if !seen[img.Key] {
			seen[img.Key] = true
			continue
		}
		if len(def.Key) > 0 {
			key := strings.Join(def.Key, ", ")
			rd.err = fmt.Errorf("%w: %s: the key (%s) is not unique", ErrRefused, def.Name, key)
			return
		}
		repeats[img.Key]++
		key := row.OpaqueValue(fmt.Sprintf("%d %#v", repeats[img.Key], img.Key))
		repeat := window.ImageOf(img.Row, key, img.Projection)
		repeat.IsRepeat = true
		rd.res.images[i] = repeat
	}
}

// involvesEqualRows reports whether a window has equal rows, or had them before some ops. Clients
// find a row by its values then, so a patch could not say which of those rows it means.
func (w *entryWindow) involvesEqualRows(ops []window.Op) bool {
	if w.Query.Definition.SQL == "" {
		return false
	}
	return slices.ContainsFunc(w.Slots, func(s window.Slot) bool { return s.Image.IsRepeat }) ||
		slices.ContainsFunc(ops, func(o window.Op) bool { return o.Old != nil && o.Old.IsRepeat })
}

// failsOnData reports whether a read failed on its rows, as by a cast or a division by zero. Such a
// result ends, because keeping its last state would also keep revoked rows.
func (rd *reading) failsOnData() bool {
	var state interface{ SQLState() string }
	var cause interface{ Temporary() bool }
	handwritten := len(rd.plan.catalog.analyses) > 0
	switch {
	case handwritten && errors.Is(rd.err, sqlinfo.ErrColumnsChanged):
		return false
	case rd.plan.delegation != nil:
		return failsUnderRole(rd.err) || errors.Is(rd.err, ErrRefused)
	case sqlinfo.IsBadValue(rd.en.e.opts.Database, rd.err):
		return true
	case rd.err == nil || !handwritten && !rd.plan.q.Computes() || errors.Is(rd.err, feed.ErrAltered):
		return false
	case errors.As(rd.err, &state):
		return sqlinfo.DependsOnData(state.SQLState())
	case !handwritten:
		return sqldialect.Of(rd.plan.q.Table.Engine).Embedded && errors.As(rd.err, &cause) && !cause.Temporary()
	}
	return errors.Is(rd.err, ErrRefused) || sqldialect.Of(rd.plan.q.Table.Engine).Embedded
}
