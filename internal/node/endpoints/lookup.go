package endpoints

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

const (
	maxLookupValues = 1000
	maxLookupRows   = 5000
)

var errNoLookup = errors.New("the lookup is too large, or does not fit the table")

type lookupID struct {
	table  row.Name
	column string
}

// lookup reads some columns of the rows that have one of some values in a column.
type lookup struct {
	lookupID
	values  map[row.Value]bool
	columns []string // The first is the one that is searched.

	result *row.Table           // describes the rows
	rows   map[string][]row.Row // by their folded value; nil unless the lookup has succeeded
}

func newLookup(id lookupID) *lookup {
	return &lookup{lookupID: id, values: map[row.Value]bool{}, columns: []string{id.column}}
}

func (l *lookup) add(value row.Value, columns []string) {
	l.values[value] = true
	for _, name := range columns {
		if !slices.Contains(l.columns, name) {
			l.columns = append(l.columns, name)
		}
	}
}

// run reads the rows from a table, which is nil if it is not followed.
func (l *lookup) run(ctx context.Context, db sqldialect.Selector, table *analysis.Table) error {
	if table == nil || len(l.values) > maxLookupValues {
		return errNoLookup
	}
	l.result = &row.Table{Name: table.Name, Engine: table.Engine}
	for _, name := range l.columns {
		i := table.Column(name)
		if i < 0 {
			return errNoLookup
		}
		l.result.Columns = append(l.result.Columns, table.Columns[i])
	}
	rows, err := db.Select(ctx, l.statement())
	if err != nil {
		return err
	}
	if len(rows) > maxLookupRows {
		return errNoLookup
	}
	byValue := map[string][]row.Row{}
	for _, r := range rows {
		folded, ok := analysis.Fold(l.result.Columns[0].Type, r[0])
		if !ok {
			return errNoLookup
		}
		byValue[folded] = append(byValue[folded], r)
	}
	l.rows = byValue
	return nil
}

func (l *lookup) statement() feed.Select {
	engine := l.result.Engine
	var args []any
	for value := range l.values {
		args = append(args, sqldialect.Arg(engine, value))
	}
	// The length is rounded up to a power of two, so that few statements have to be prepared.
	for len(args) < 1<<bits.Len(uint(len(l.values)-1)) {
		args = append(args, args[0])
	}
	var marks, columns []string
	for i := range args {
		marks = append(marks, sqldialect.Of(engine).Placeholder(i+1))
	}
	for _, name := range l.columns {
		columns = append(columns, sqltext.Quote(name))
	}
	sql := fmt.Sprintf("SELECT %s FROM %s WHERE %s IN (%s) LIMIT %d", strings.Join(columns, ", "),
		sqltext.QuoteTable(l.table), columns[0], strings.Join(marks, ", "), maxLookupRows+1)
	return feed.Select{Table: l.result, SQL: sql, Args: args}
}
