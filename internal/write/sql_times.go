package write

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/write/inputs"
)

// withStoredTimes makes a statement for SQLite store and compare its times as a declared write
// does. That applies to a bare parameter. A named format of $now stays as it is.
func (w *Write) withStoredTimes(
	ctx context.Context, tx Tx, s *statement, args []any, rules inputs.Rules,
) (query.Statement, error) {
	bound := query.Statement{SQL: s.sql, Args: args}
	if !w.dialect().DynamicTypes {
		return bound, nil
	}
	var mayBeTimes, declared []int
	for i, name := range s.params {
		if name == now || !timeformat.IsNow(name) {
			mayBeTimes = append(mayBeTimes, i)
		}
		if rule := rules.Find(name); name == now || rule != nil && rule.Type == "timestamptz" {
			declared = append(declared, i)
		}
	}
	if !query.HasTimes(bound, mayBeTimes) {
		return bound, nil
	}
	o := outlineOf(s.sql, sqltext.SQLite)
	// To ask the database itself would wait for the transaction, and make the feed follow the
	// table.
	table, err := w.dialect().Sketch(ctx, tx, o.table.At(len(o.table)-1).Text)
	if err != nil {
		return bound, err
	}
	for _, store := range slices.Backward(o.numberedStores(table)) {
		text, _ := args[store.arg].(string)
		_, isTime := timeformat.ParseZoneless(text)
		c := table.Columns[store.column]
		if !isTime || !slices.Contains(mayBeTimes, store.arg) || timeformat.Of(c) == timeformat.Auto {
			continue
		}
		sample, err := timeformat.Stored(ctx, tx, table, store.column)
		if err != nil {
			return bound, err
		}
		arg, err := storedTime(c, sample, s.params[store.arg], text)
		if err != nil {
			return bound, invalid(w.name, err)
		}
		bound.Args = append(bound.Args, arg)
		placeholder := w.dialect().Placeholder(len(bound.Args))
		bound.SQL = bound.SQL[:store.from] + placeholder + bound.SQL[store.to:]
	}
	return query.CompareInstants(bound, mayBeTimes, []*row.Table{table}, declared...), nil
}

// storedTime returns a parameter that is a time in the format of a column's rows, or else in that
// of its default. Without either, a DATE gets a date, and any other column the text as it is.
func storedTime(c row.Column, sample timeformat.Sample, param, text string) (any, error) {
	sample.Format = cmp.Or(sample.Format, timeformat.OfDefault(c))
	if sample.Format == "" && timeformat.Of(c) == timeformat.Date {
		sample.Format = timeformat.Date
	}
	at, isInstant := timeformat.ParseInstant(text)
	isInFormat := !isInstant && sample.Format == timeformat.OfValue(row.TextValue(text))
	switch {
	case sample.Format == "" && c.Type.Kind == row.Int:
		return nil, fmt.Errorf("%s: neither a row nor the default shows the unit of the column %s: "+
			"write unixepoch($%[1]s) for seconds, or unixepoch($%[1]s) * 1000", param, c.Name)
	case sample.Format == "", isInFormat:
		return text, nil
	case !isInstant:
		at, _ = timeformat.ParseZoneless(text) // The caller has tried it.
	}
	format := sample.JSON
	if param == now {
		format = sample.Present
	}
	raw, err := format(at)
	if err != nil {
		return nil, err
	}
	return argOf(raw, row.SQLite, row.Type{})
}

// numberedStore is a place where a statement stores a bare parameter, such as ?1, in a column.
type numberedStore struct {
	column, arg int
	from, to    int // the offsets of the parameter
}

// numberedStores returns those places in their order.
func (o *outline) numberedStores(table *row.Table) (stores []numberedStore) {
	for i, c := range table.Columns {
		name, position := o.folded(c.Name), i
		if o.columns != nil {
			position = slices.Index(o.columns, name)
		}
		values := []sqltext.Tokens{o.set[name]}
		for _, listed := range o.rows {
			if position >= 0 && position < len(listed) {
				values = append(values, listed[position])
			}
		}
		for _, v := range values {
			if len(v) == 2 && v[0].Is("?") {
				number, _ := strconv.Atoi(v[1].Raw) // The server has written it.
				stores = append(stores, numberedStore{i, number - 1, v[0].Pos, v[1].End()})
			}
		}
	}
	slices.SortFunc(stores, func(a, b numberedStore) int { return a.from - b.from })
	return stores
}
