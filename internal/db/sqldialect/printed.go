package sqldialect

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// ForUsers returns shared SQL in the form in which users can run it in a session of their own. With
// Backticks, "public"."tasks" becomes `tasks`.
func (d *Dialect) ForUsers(sql string) string {
	if !d.Backticks {
		return sql
	}
	var out strings.Builder
	from := 0
	tokens := sqltext.Significant(sql, sqltext.Condition)
	for i, t := range tokens {
		if t.Kind != sqltext.QuotedName {
			continue
		}
		out.WriteString(sql[from:t.Pos])
		if t.Text == "public" && tokens.Has(i+1, ".") {
			from = tokens[i+1].End()
			continue
		}
		out.WriteString("`" + strings.ReplaceAll(t.Text, "`", "``") + "`")
		from = t.End()
	}
	return out.String() + sql[from:]
}

// IndexPrefix returns what follows a column in CREATE INDEX if the index can hold only the start of
// its values, and otherwise "". Such an index finds rows, but does not order them.
func (d *Dialect) IndexPrefix(t row.Type) string {
	if slices.Contains(d.PrefixedTypes, t.Name) {
		return "(191)"
	}
	return ""
}
