package live

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/query"
	"github.com/tidewire/tidewire/live/row"
)

// DeclareSet declares a named set, before the queries that use it are compiled.
func (e *Engine) DeclareSet(s query.Set) error {
	return e.declared.declareSet(s)
}

func (d *declarations) declareSet(s query.Set) error {
	if err := s.Check(); err != nil {
		return fmt.Errorf("set %q: %w", s.Name, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, twice := d.names.Sets[s.Name]; twice {
		return fmt.Errorf("set %q: declared twice", s.Name)
	}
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

// distinct leaves each key once in a result of SQL. A declared key that repeats is an error.
func (rd *reading) distinct() {
	def, seen := &rd.plan.q.Definition, make(map[row.Value]bool, len(rd.res.images))
	rd.res.images = slices.DeleteFunc(rd.res.images, func(img *image) bool {
		repeated := seen[img.key]
		if seen[img.key] = true; repeated && len(def.Key) > 0 {
			rd.err = fmt.Errorf("%w: %s: the key (%s) is not unique", ErrRefused, def.Name, strings.Join(def.Key, ", "))
		}
		return repeated
	})
}

// failsOnData reports whether a read failed on its rows, as by a cast or a division by zero. Such a
// result ends, because keeping its last state would also keep revoked rows.
func (rd *reading) failsOnData() bool {
	var state interface{ SQLState() string }
	var cause interface{ Temporary() bool }
	handwritten := len(rd.plan.catalog.analyses) > 0
	isBadValue := sqlinfo.AttachedOf(rd.en.e.opts.Database).IsBadValue
	switch {
	case handwritten && errors.Is(rd.err, sqlinfo.ErrColumnsChanged):
		return false
	case rd.plan.delegation != nil:
		return failsUnderRole(rd.err) || errors.Is(rd.err, ErrRefused)
	case isBadValue != nil && isBadValue(rd.err):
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
