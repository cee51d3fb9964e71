package analysis

import (
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// readingCommands begin statements that the parser does not follow, and that change no rows.
var readingCommands = strings.Fields(`set reset show describe explain pragma use lock unlock declare
	fetch move close prepare deallocate discard listen`)

// hasWrite reports whether a statement that begins with WITH has a write, at any depth.
func hasWrite(ts sqltext.Tokens) bool {
	for i, t := range ts {
		isLock := ts.Has(i-1, "for", "key")
		if ts.Has(i, "insert", "update", "delete", "merge") && !isLock || hasWrite(t.Inner()) {
			return true
		}
	}
	return false
}

// write analyzes an INSERT, an UPDATE or a DELETE. With RETURNING, it is a read too.
func (a *analyzer) write(ts sqltext.Tokens) {
	statement, returning := ts.Cut("returning")
	rest := statement[1:].Skip("or", "ignore", "replace", "into", "from", "only")
	name, _ := rest.Dotted()
	if name == nil {
		a.Actions = append(a.Actions, Action{})
		a.giveUp()
		return
	}
	rest, where := rest.Cut("where")
	target, assignments := rest.Cut("set", "update") // UPDATE follows ON DUPLICATE KEY or DO.
	assignments = assignments.Skip("set")
	isInsert := ts.Has(0, "insert")
	if !ts.Has(0, "delete") {
		a.Write = &Write{Name: tableName(name), Inserts: isInsert, Columns: assigned(assignments)}
	}
	action := Action{Name: tableName(name), Inserts: isInsert, Deletes: ts.Has(0, "delete")}
	if columns := assigned(assignments); len(columns) == len(assignments.Split(",")) {
		action.Columns = columns
	}
	a.Actions = append(a.Actions, action)
	switch {
	case returning == nil:
	case isInsert && !statement.Contains("conflict", "duplicate", "ignore", "select"):
		// It returns only what the request has just stored.
	case isInsert, assignments.Contains("from"), target.Contains("using"):
		a.addGap(Gap{Construct: "RETURNING in an upsert, or in a write that reads other tables"})
	default:
		b := a.block(clauses{listClause: returning, fromClause: target, whereClause: where}, nil, nil)
		a.scan(assignments, b, b.context)
	}
}

// assigned returns the columns of a = 1, t.b = 2.
func assigned(assignments sqltext.Tokens) (columns []string) {
	for _, assignment := range assignments.Split(",") {
		if parts, rest := assignment.Dotted(); parts != nil && rest.Has(0, "=") {
			columns = append(columns, parts[len(parts)-1])
		}
	}
	return columns
}
