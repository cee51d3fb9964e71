package write

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/mutation"
)

// An increment is an update whose value is an amount. The database adds it, in the statement that
// writes and in the one that selects the proposed row, so the rules check the sum.

// adds reports whether the value that the write has for a column is an amount.
func (p *plan) adds(column int) bool {
	return slices.ContainsFunc(p.sets, func(s set) bool { return s.column == column && s.adds })
}

// assigned returns the expression for the new value of a column in an update.
func (p *plan) assigned(s *builder, column int, v row.Value) string {
	if !p.adds(column) {
		return s.bind(v)
	}
	operator := " + "
	if slices.ContainsFunc(p.sets, func(s set) bool { return s.column == column && s.subtracts }) {
		operator = " - "
	}
	amount := s.bind(v)
	if format := p.dialect().AsDecimal; format != "" && v.Kind() == row.Numeric {
		amount = fmt.Sprintf(format, amount)
	}
	return "COALESCE(" + sqltext.Quote(p.table.Columns[column].Name) + ", 0)" + operator + amount
}

func isNumber(t row.Type) bool {
	if isDynamic(t) {
		return t.Affinity.Number() && (t.Kind == row.Dynamic || isNumberKind(t.Kind))
	}
	return isNumberKind(t.Kind)
}

func isNumberKind(k row.Kind) bool { return k == row.Int || k == row.Float || k == row.Numeric }

// valueFor reads a value of the write for a column.
func (w *Write) valueFor(c row.Column, raw json.RawMessage) (row.Value, error) {
	v, err := valueOf(c.Type, raw)
	if err == nil && w.isAmount(c) {
		err = checkAmount(c.Type, v)
	}
	if err == nil {
		err = w.checkSign(c, v)
	}
	return v, err
}

// isAmount reports whether the value for a column is declared as an increment. The insert of an
// upsert has such amounts among its values.
func (w *Write) isAmount(c row.Column) bool {
	increments := w.def.Increment
	if w.step != nil && w.step.Upsert != nil {
		increments = w.step.Increment
	}
	_, found := increments[c.Name]
	return found
}

// incrementAdvice completes the error for a value such as "votes + 1", or returns "".
func (w *Write) incrementAdvice(c row.Column, v any) string {
	if text, ok := v.(string); ok && isNumber(c.Type) && strings.HasPrefix(text, c.Name) {
		return fmt.Sprintf("; to add to the column, write increment: {%s: 1}; for other expressions, use sql", c.Name)
	}
	return ""
}

// checkAmount rejects what would not leave a finite number in the column.
func checkAmount(t row.Type, v row.Value) error {
	special := []string{`"NaN"`, `"Infinity"`, `"-Infinity"`}
	if !isNumberKind(v.Kind()) || slices.Contains(special, string(row.AppendJSON(nil, t, v))) {
		return errors.New("an increment needs a finite number")
	}
	if t.Kind == row.Int && v.Kind() != row.Int {
		return errors.New("an increment of this column needs a whole number")
	}
	return nil
}

// checkSums rejects an increment that SQLite would get wrong. It turns an integer that overflows
// into a float, and takes a text for 0. PostgreSQL raises an error by itself.
func (r *run) checkSums(ctx context.Context, old row.Row, columns []int, values []row.Value) error {
	if !r.dialect().DynamicTypes {
		return nil
	}
	for i, c := range columns {
		if !r.adds(c) {
			continue
		}
		s := &builder{t: r.table}
		name := r.table.Columns[c].Name
		s.text("SELECT COALESCE(", sqltext.Quote(name), ", 0), ", r.assigned(s, c, values[i]), " FROM ", s.table())
		s.where(r.key, old)
		rows, err := r.tx.Select(ctx, feed.Select{Table: r.table, SQL: s.String(), Args: s.args})
		if err != nil {
			return err
		}
		if len(rows) > 0 && !isExactSum(r.table.Columns[c].Type, rows[0][0], values[i], rows[0][1]) {
			return mutation.Constraint(mutation.Value, fmt.Errorf("the increment of %s overflows, or the column holds no number", name))
		}
	}
	return nil
}

func isExactSum(t row.Type, stored, amount, sum row.Value) bool {
	switch {
	case !isNumberKind(stored.Kind()):
		return false
	case stored.Kind() == row.Int && amount.Kind() == row.Int && t.Affinity != row.AffinityReal:
		return sum.Kind() == row.Int
	}
	return sum.Kind() == row.Int || sum.Kind() == row.Float && !math.IsInf(sum.Float(), 0)
}

// isZero reports whether an amount changes nothing.
func isZero(t row.Type, v row.Value) bool {
	zero, err := valueOf(t, []byte("0"))
	return err == nil && row.Compare(v, zero, t.Collation) == 0
}
