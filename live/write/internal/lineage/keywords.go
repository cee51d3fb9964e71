package lineage

import (
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

var (
	// namesInSQLite begin no clause there, and are no operators. Its OFFSET is a part of LIMIT.
	namesInSQLite = strings.Fields("fetch for offset only lateral ilike tablesample overriding merge array")
	beforeOperand = strings.Fields(`all and as between case collate distinct else escape from glob having in is like ilike
		limit match not on or regexp returning select then to when where`)
)

// markNames gives the kind of a quoted name to the keywords and strings that are used as names.
func markNames(ts tokens, dialect sqltext.Dialect) {
	openCases := []int{0} // for each level of parentheses
	for i, t := range ts {
		level := len(openCases) - 1
		followsOperand := ts.endsOperand(i - 1)
		switch {
		case t.Is("("):
			openCases = append(openCases, 0)
		case t.Is(")") && level > 0:
			openCases = openCases[:level]
		case t.Is("case") && !ts.onlyLooksLikeClause(i):
			openCases[level]++
		case t.Is("end") && openCases[level] > 0 && followsOperand:
			openCases[level]--
		case t.Is("end"), ts.isUsedAsName(i, dialect):
			ts[i].Kind = sqltext.QuotedName
			ts[i].Text = lowerASCII(t.Text)
		}
	}
}

func (ts tokens) isUsedAsName(i int, dialect sqltext.Dialect) bool {
	t, previous, next := ts[i], ts.at(i-1), ts.at(i+1)
	switch {
	case t.Is("indexed"):
		return !next.Is("by")
	case t.Is("values"):
		return !next.Is("(") && !previous.Is("default")
	case t.Is("recursive"):
		return !previous.Is("with") || isAny(next, "as", "(")
	case isAny(t, "escape", "glob", "match", "regexp", "like", "between"):
		isOperator := ts.endsOperand(i-1) || previous.Is("not") && ts.endsOperand(i-2)
		return !isOperator
	case dialect != sqltext.SQLite:
		return false
	case t.Is("window"):
		return !ts.at(i+2).Is("as") || !ts.at(i+3).Is("(")
	case t.Kind == sqltext.String:
		isBlob := previous.Is("x") && previous.End() == t.Pos
		isTable := isAny(previous, "from", "join") && !ts.onlyLooksLikeClause(i-1)
		return isTable || isAny(previous, "as", ".") || next.Is(".") || ts.endsOperand(i-1) && !isBlob
	}
	return isAny(t, namesInSQLite...)
}

// endsOperand reports whether a value may end with token i, so that no other can follow directly.
func (ts tokens) endsOperand(i int) bool {
	switch t := ts.at(i); {
	case i < 0:
		return false
	case ts.at(i - 1).Is("."):
		return true
	case t.Kind == sqltext.Symbol:
		return isAny(t, ")", "]")
	}
	return !isAny(ts[i], beforeOperand...)
}
