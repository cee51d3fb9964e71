package write

import (
	"context"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/exposure"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// signer is a database that describes statements outside a transaction.
type signer interface {
	Signature(ctx context.Context, sql string) (sqltx.Signature, error)
}

// returningSchema describes what the statements of a write return.
type returningSchema struct {
	at         time.Time
	statements [][]sqltx.Column
	tables     map[row.Name]*row.Table // those that have views
	// keyed has the statements to which keys can be added, by their position in the write.
	keyed map[int]*statement
	known map[int]knownColumns // also by position
	// keyless are the columns whose keys are neither returned nor added.
	keyless []sqltx.Column
}

func (a *audience) prepareReturning(ctx context.Context) (err error) {
	described := a.w.returning.Load()
	if described == nil || time.Since(described.at) >= describedFor {
		if described, err = a.w.describeReturning(ctx, a.shown); err != nil {
			return outdated(catalogError(ctx, err))
		}
		a.w.returning.Store(described)
	}
	a.returning = described
	for table, t := range described.tables {
		name := scopeName{table: table}
		if s := a.scopeOf(ctx, name); s != nil {
			s.table = t
			a.scopes[name] = s
		}
	}
	return nil
}

func (w *Write) describeReturning(ctx context.Context, shown *exposure.Columns) (*returningSchema, error) {
	statements, err := w.returningColumns(ctx)
	if err != nil {
		return nil, err
	}
	described := &returningSchema{at: time.Now(), tables: map[row.Name]*row.Table{}}
	for _, c := range slices.Concat(statements...) {
		if c.Origin == "" || described.tables[c.Table] != nil || exposure.Views(shown, "", c.Table) == nil {
			continue
		}
		if described.tables[c.Table], err = w.db.Table(ctx, c.Table); err != nil {
			return nil, err
		}
	}
	described.keyed = map[int]*statement{}
	described.known = map[int]knownColumns{}
	for n, s := range w.sql {
		if !s.returning {
			continue
		}
		columns := statements[len(described.statements)]
		described.statements = append(described.statements, inResponseOrder(columns))
		described.known[n] = w.knownOf(ctx, n, columns, described.tables)
		if err := w.planKeys(ctx, n, columns, described); err != nil {
			return nil, err
		}
	}
	return described, nil
}

// returningColumns implements [exposure.Responder.Returning].
func (w *Write) returningColumns(ctx context.Context) (statements [][]sqltx.Column, err error) {
	db, describes := feed.As[signer](w.db)
	for _, s := range w.sql {
		if !s.returning {
			continue
		}
		var signature sqltx.Signature
		if describes {
			if signature, err = db.Signature(ctx, s.sql); err != nil {
				return nil, err
			}
		}
		statements = append(statements, s.withAliases(signature.Columns))
	}
	return statements, nil
}

// keylessColumns implements [exposure.Responder.Keyless].
func (w *Write) keylessColumns(ctx context.Context, shown *exposure.Columns) ([]sqltx.Column, error) {
	described, err := w.describeReturning(ctx, shown)
	if err != nil {
		return nil, err
	}
	return described.keyless, nil
}

// computedColumns implements [exposure.Responder.Computed].
func (w *Write) computedColumns(ctx context.Context, tables []*row.Table) (read []sqltx.Column) {
	results, _ := w.returningColumns(ctx) // Other checks report a wrong statement.
	statements := slices.DeleteFunc(slices.Clone(w.sql), func(s statement) bool { return !s.returning })
	for n, result := range results {
		parsed := statements[n].lineage
		for _, t := range tables {
			for i, c := range t.Columns {
				if !slices.Contains(t.Key, i) && parsed.ComputesWith(result, c.Name) && parsed.Names(t.Table) {
					read = append(read, sqltx.Column{Table: t.Name, Origin: c.Name})
				}
			}
		}
	}
	return read
}

// withAliases returns a copy of the statement's result columns that says from which rows they come.
func (s *statement) withAliases(columns []sqltx.Column) []sqltx.Column {
	columns = slices.Clone(columns)
	rows := s.lineage.Rows(slices.DeleteFunc(slices.Clone(columns), s.hasAdded))
	for i, c := range columns {
		if !s.hasAdded(c) {
			columns[i].Alias = rows[0].ID()
			rows = rows[1:]
		}
	}
	return columns
}

// hasSelfJoin reports whether a result may have columns from several rows of one table.
func hasSelfJoin(columns []sqltx.Column) bool {
	for i, c := range columns {
		isOfOtherRow := func(other sqltx.Column) bool { return c.Table == other.Table && !c.IsOfSameRow(other) }
		if c.Origin != "" && slices.ContainsFunc(columns[:i], isOfOtherRow) {
			return true
		}
	}
	return false
}
