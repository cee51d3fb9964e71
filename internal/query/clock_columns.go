package query

import (
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// reportClockColumns calls [Environment.ComparesClock] for each stored column whose values a term
// passes on unchanged. The caller describes the clock's side of the comparison. Casts and the like
// are left out, because the stored value is not what they compare.
func (c *compiler) reportClockColumns(col int, compared timeformat.Comparison) {
	report := c.catalog.ComparesClock
	if report == nil {
		return
	}
	t := c.q.terms[col]
	if t.source != nil && t.source.derived == nil {
		compared.Table = t.source.table.Name
		compared.Column = t.Name
		report(compared)
	}
	for _, part := range t.sql {
		switch part := part.(type) {
		case int:
			if t.Name == coalesceTerm {
				c.reportClockColumns(part, compared)
			}
		case *subquery:
			if part.aggregate == "" || part.aggregate == "min" || part.aggregate == "max" {
				c.reportClockColumns(part.result, compared)
			}
		}
	}
}

// hasTextAffinity reports whether SQLite turns a number into text to compare it with a term. The
// result of a function has no affinity, and a scalar subquery has that of the column it selects.
func (c *compiler) hasTextAffinity(col int) bool {
	t := c.q.terms[col]
	if len(t.sql) == 0 {
		return t.Type.Affinity == row.AffinityText
	}
	sub, isScalar := t.sql[0].(*subquery)
	return isScalar && sub.aggregate == "" && c.hasTextAffinity(sub.result)
}
