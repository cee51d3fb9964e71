package write

import (
	"context"
	"slices"
	"strings"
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
	if err := w.planKeys(ctx, statements, described); err != nil {
		return nil, err
	}
	for _, columns := range statements {
		described.statements = append(described.statements, inResponseOrder(columns))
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

// knownColumns says what the client knows of a statement's result without a query.
type knownColumns map[returnedName]knownColumn

type returnedName struct {
	table         row.Name
	alias, origin string
	indirect      bool
}

func returnedNameOf(c sqltx.Column) returnedName {
	return returnedName{c.Table, c.Alias, c.Origin, c.Indirect}
}

type knownColumn struct {
	// supplied is the value that the client has sent. A trigger may store another one.
	supplied cell
	// isPredictable means that the value follows from the one before the write.
	isPredictable bool
}

// knownOf takes the columns of statement n. The audience may be nil.
func (a *audience) knownOf(n int, columns []sqltx.Column, in *input) knownColumns {
	if a == nil || len(a.scopes) == 0 {
		return nil
	}
	assigns := a.w.sql[n].assigns
	mayWriteTable := func(s statement) bool {
		return strings.Contains(strings.ToLower(s.text), strings.ToLower(assigns.table.Text))
	}
	hasOldValues := !slices.ContainsFunc(a.w.sql[:n], mayWriteTable)
	all := knownColumns{}
	for _, c := range columns {
		if t := a.returning.tables[c.Table]; t != nil {
			all[returnedNameOf(c)] = knownColumn{in.cellFor(assigns.storedParam(c, t), c), hasOldValues && assigns.isPredictable(c)}
		}
	}
	return all
}

// cellFor returns a parameter as a column would hold it, or zero unless the client knows it.
func (in *input) cellFor(param string, c sqltx.Column) cell {
	if param == "" || !isClientParam(param) {
		return cell{}
	}
	raw, err := in.value(param)
	if err != nil {
		return cell{}
	}
	v, err := valueOf(c.Type, raw)
	if err != nil {
		return cell{}
	}
	return cellOf(c.Origin, row.AppendJSON(nil, c.Type, v))
}
