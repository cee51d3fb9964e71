package query

import (
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// clock is $now, which is read each time a statement is written.
type clock struct {
	shift  syntax.Interval
	format string
	typ    row.Type
	// reader is set if stored values are read as instants. The format then plays no part.
	reader *timeformat.Reader
	// denies means that a row which passes the comparison takes access away, as in NOT EXISTS. An
	// unreadable value then passes it.
	denies bool
}

// clock compiles $now for the comparison with a column.
func (c *compiler) clock(now, column syntax.Operand) syntax.Operand {
	col := *c.q.terms[column.Term].Column
	k := clock{format: "$" + now.Text, typ: wide(col.Type), denies: c.denies}
	c.q.ReadsClock = true
	if now.Shift != nil {
		k.shift = *now.Shift
	}
	switch {
	case k.format != timeformat.Auto:
	case k.typ.Kind == row.Timestamp || k.typ.Kind == row.Date: // compared in the database's time zone
		k.typ = row.Type{Kind: row.TimestampTZ}
	default:
		k.format = timeformat.Of(col)
		k.reader = timeformat.ReaderOf(col)
		c.twoReadings += bit(k.reader != nil)
		if k.reader != nil && k.reader.Texts {
			c.needsFullSyntax(now.Pos, "a time in the text column "+col.Name, "use a DATETIME column")
		}
	}
	if c.q.dialect().DynamicTypes {
		k.typ = c.kind(row.Dynamic)
	}
	if _, err := k.read(); err != nil {
		c.fail(now.Pos, "$%s cannot be compared with column %s, which is %s", now.Text, col.Name, col.Type.Kind)
	}
	c.reportClockColumns(column.Term, timeformat.Comparison{
		Format:   k.format,
		Explicit: "$"+now.Text != timeformat.Auto,
		AsText:   c.hasTextAffinity(column.Term),
	})
	now.Kind, now.Term = syntax.IsColumn, c.addTerm("$now", col.Type, k)
	return now
}

func (k clock) shifted(now time.Time) time.Time { return k.shift.From(now.UTC()) }

func (k clock) read() (row.Value, error) { return k.valueAt(time.Now()) }

func (k clock) valueAt(now time.Time) (row.Value, error) {
	at := k.shifted(now)
	if k.typ.Kind == row.TimestampTZ {
		return row.TimeValue(at), nil
	}
	raw, err := timeformat.JSON(k.format, at)
	if err != nil {
		return row.Value{}, err
	}
	return row.ParseJSON(k.typ, raw)
}

func (w *writer) clock(k clock) {
	v, _ := k.read() // the compiler has tried it
	w.value(v, k.typ, true)
}
