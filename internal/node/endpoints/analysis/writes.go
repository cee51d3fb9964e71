package analysis

import "strings"

// readingCommands begin statements that the parser does not follow, and that change no rows.
var readingCommands = strings.Fields(`set reset show describe explain pragma use lock unlock declare
	fetch move close prepare deallocate discard listen`)

// hasWrite reports whether a statement that begins with WITH has a write, at any depth.
func hasWrite(ts terms) bool {
	for i, t := range ts {
		isLock := ts.has(i-1, "for", "key")
		if ts.has(i, "insert", "update", "delete", "merge") && !isLock || hasWrite(t.inner) {
			return true
		}
	}
	return false
}

// write analyzes an INSERT, an UPDATE or a DELETE. With RETURNING, it is a read too.
func (a *analyzer) write(ts terms) {
	statement, returning := ts.cut("returning")
	rest := statement[1:].skip("or", "ignore", "replace", "into", "from", "only")
	name, _ := rest.dotted()
	if name == nil {
		a.Actions = append(a.Actions, Action{})
		a.giveUp()
		return
	}
	rest, where := rest.cut("where")
	target, assignments := rest.cut("set", "update") // UPDATE follows ON DUPLICATE KEY or DO.
	assignments = assignments.skip("set")
	isInsert := ts.has(0, "insert")
	if !ts.has(0, "delete") {
		a.Write = &Write{Name: tableName(name), Inserts: isInsert, Columns: assigned(assignments)}
	}
	action := Action{Name: tableName(name)}
	if columns := assigned(assignments); len(columns) == len(assignments.split(",")) {
		action.Columns = columns
	}
	a.Actions = append(a.Actions, action)
	switch {
	case returning == nil:
	case isInsert && !statement.contains("conflict", "duplicate", "ignore", "select"):
		// It returns only what the request has just stored.
	case isInsert, assignments.contains("from"), target.contains("using"):
		a.addGap(Gap{Construct: "RETURNING in an upsert, or in a write that reads other tables"})
	default:
		b := a.block(clauses{listClause: returning, fromClause: target, whereClause: where}, nil, nil)
		a.scan(assignments, b, b.context)
	}
}

// assigned returns the columns of a = 1, t.b = 2.
func assigned(assignments terms) (columns []string) {
	for _, assignment := range assignments.split(",") {
		if parts, rest := assignment.dotted(); parts != nil && rest.has(0, "=") {
			columns = append(columns, parts[len(parts)-1])
		}
	}
	return columns
}
