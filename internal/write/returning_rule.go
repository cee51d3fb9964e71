package write

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// One rule decides about each item after RETURNING:
//
//   - A column of the written table, or its *, goes to the users who can query it of that row.
//   - An expression over named columns of that table, inputs and constants goes to every caller.
//   - Anything else may have values of rows that the server cannot identify, and is refused.
//
// The text alone shows a subquery or another table's qualifier. It takes the database to tell a
// view from a table, and in PostgreSQL a column from a whole row or from a joined table's column.

// CheckReturning returns an error if the text of a statement shows that it returns what the server
// cannot filter. It needs no database.
func (d Definition) CheckReturning(engine row.Engine) error {
	if d.WithholdRows || d.RevealRows {
		return nil
	}
	for n, text := range d.SQL {
		s, err := parse(text, engine)
		if err != nil || !s.returning { // [New] reports the error.
			continue
		}
		if reason := s.outline.unfilterable(nil); reason != "" {
			return unfilterableError(n, reason)
		}
	}
	return nil
}

func unfilterableError(n int, reason string) error {
	return fmt.Errorf("sql[%d] returns %s, so callers could get values that no query shows them: "+
		"return only columns of the written table, or set withhold_rows: true to send no rows, "+
		"or reveal_rows: true to send them to every caller as they are", n, reason)
}

// unfilterable describes the first returned item that breaks the rule, or returns "". columns are
// those of the written table. If they are nil, any name may be one of them.
func (o *outline) unfilterable(columns []string) string {
	if o.table == nil {
		return "the rows of a SELECT or a WITH clause"
	}
	for _, item := range o.returned.Items() {
		if reason := o.faultOf(item, columns); reason != "" {
			return item.In(o.text) + ", which " + reason
		}
	}
	return ""
}

const (
	hasSubquery     = "has a subquery"
	hasWholeRow     = "has a whole row"
	readsOtherTable = "may read another table or version than the written row"
)

// faultOf says how an item breaks the rule, or returns "".
func (o *outline) faultOf(item sqltext.Tokens, columns []string) string {
	if len(item) == 1 && item[0].Is("*") && o.joins {
		return "has the columns of other tables too"
	}
	if item.Mentions("select", "table") {
		return hasSubquery
	}
	expression := withoutTypes(item)
	for i, t := range expression {
		previous, next := expression.At(i-1), expression.At(i+1)
		switch {
		case previous.Is("."): // This is a later part of a name, or a field of a value.
		case t.Is("with") && i == 0: // RETURNING WITH (OLD AS o) renames the versions of the row.
			return readsOtherTable
		case o.dialect == sqltext.SQLite:
			// SQLite has no whole rows and rejects joined tables here, but reads a table after IN.
			if t.Is("in") && !next.Is("(") {
				return hasSubquery
			}
		case t.Is("u") && next.Is("&") && expression.At(i+2).Kind == sqltext.QuotedName:
			return "has a name with Unicode escapes"
		case t.IsName():
			name, rest := cutName(expression[i:])
			isFunctionOrType := rest.At(0).Is("(") || rest.At(0).Kind == sqltext.String
			isAlone := i == 0 && len(rest) == 0
			if fault := o.faultOfName(name, isAlone, columns); fault != "" && !isFunctionOrType {
				return fault
			}
		}
	}
	return ""
}

var (
	// operatorWords cannot be the names of columns in PostgreSQL without quotes.
	operatorWords = append(strings.Fields(`in like ilike similar to between symmetric distinct from for any all some array
		isnull notnull current_time localtime localtimestamp current_user session_user`), plainKeywords...)
	systemColumns = strings.Fields("xmin xmax cmin cmax ctid tableoid")
)

// faultOfName judges a name in PostgreSQL that is neither a function's nor a type's.
func (o *outline) faultOfName(name sqltext.Tokens, isAlone bool, columns []string) string {
	last := name[len(name)-1]
	isColumn := columns == nil || slices.Contains(columns, o.nameOf(last)) || slices.Contains(systemColumns, o.nameOf(last))
	if len(name) > 1 {
		isOwn := o.nameOf(name[len(name)-2]) == o.nameOf(o.alias) && (len(name) == 2 || !o.joins)
		switch {
		case !isOwn:
			return readsOtherTable
		case last.Is("*") && !isAlone, !last.Is("*") && !isColumn: // t.to_json means to_json(t).
			return hasWholeRow
		}
		return ""
	}
	switch {
	case isColumn, last.IsAny(operatorWords...):
		return ""
	case slices.Contains([]string{o.nameOf(o.alias), "old", "new"}, o.nameOf(last)):
		return hasWholeRow
	case o.joins:
		return readsOtherTable
	}
	return "" // With one table in scope, the name can only be a keyword or a label.
}
