// Package sqlinfo defines what a database reports about a SELECT, and about the indexes of a table.
package sqlinfo

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// ErrRejected means that a statement is invalid, as opposed to the database being unavailable.
var ErrRejected = errors.New("the database rejects the statement")

// ErrColumnsChanged means that a statement itself, and not a function that it calls, no longer fits
// the columns of a relation. Compiling it again either mends or rejects it.
var ErrColumnsChanged = errors.New("its columns have changed")

// Analyzer is a database that can describe a SELECT. It neither runs it nor changes the database.
type Analyzer interface {
	// AnalyzeSelect takes a statement whose parameters are written with [Param].
	AnalyzeSelect(ctx context.Context, sql string) (*Select, error)
}

// Select describes a statement, including what its views do.
type Select struct {
	Params  []row.Type // nil for SQLite
	Columns []row.Column
	// Relations are the tables and views that it reads. In PostgreSQL, a view follows those that it
	// reads itself.
	Relations []Relation
	// Mentions say which of them the statement and each view name themselves. SQLite has none.
	Mentions []Mention
	// Each of these names one offender, or is empty. Volatile may give another result each time,
	// Clock reads the time, and Opaque may read tables that Relations lacks.
	Volatile, Clock, Opaque string
	// UsesTextExtension means that it calls a stable function of an extension such as pg_trgm.
	UsesTextExtension bool
	// Unrepeatable is like Volatile, but never names a function of the application.
	Unrepeatable string
	// Functions are those of the application that it calls, unless they are immutable.
	Functions []row.Name
	// Labels is set by PostgreSQL for a SELECT * over a subquery that always has exactly one row.
	// It has the positions of that row's constants, such as the name of a total.
	Labels []int
	// Plan is set by PostgreSQL for a statement that begins with [WithPlan].
	Plan *Plan
}

// WithPlan is the comment by which a statement without parameters asks for [Select.Plan]. It is
// part of the text, since answers are cached by that.
const WithPlan = "/* with plan */ "

// Plan says what a statement still reads after the planner has removed the parts that cannot run.
type Plan struct {
	// CTEs are the names of the materialized CTEs that it scans.
	CTEs []string
	// ScansTables means that it also scans a stored table.
	ScansTables bool
}

// RoleStatement describes a SELECT that runs under the role of the actor.
type RoleStatement struct {
	// Trial is the statement with NULL for its parameters, and without rows.
	Trial string
	// Watched are the tables whose changes the compiled query follows itself, and Unwatched the
	// rest.
	Watched   []row.Name
	Unwatched []Relation
	Functions []row.Name
	Clock     string // as in [Select]
}

// Relation is a table or a view.
type Relation struct {
	row.Name
	// Qualified means that it is not on the search path.
	Qualified bool
	// Columns are those that are read of a table. Whole means all of them.
	Columns []string
	Whole   bool
	// View is what follows the name in a view's definition: "[(columns)] AS SELECT …".
	View string
}

// Mention is a relation with the columns that one view, or the statement itself, reads of it.
type Mention struct {
	Relation
	// Within is that view. It is zero for the statement.
	Within row.Name
	// Present are all columns that the relation had during the analysis, in their order.
	Present []string
}

// Access is a read of a table or a view for which PostgreSQL may require a grant.
type Access struct {
	Relation row.Name
	// Within is the view that names Relation. It is zero if the query does.
	Within row.Name
	// Table is Relation itself or, for a view, one of the tables that it leads to.
	Table row.Name
	// Column is empty if no column in particular is read. Whole means that all are.
	Column string
	Whole  bool
	// Compared means that a query without sql filters, sorts or joins by Column.
	Compared bool
	// Entity is set if a subquery names the table by VISIBLE or WRITABLE.
	Entity string
}

// Param marks the parameter with an index, counted from 0.
func Param(i int) string { return "\x00" + strconv.Itoa(i) + "\x00" }

// Fill replaces the marks of [Param].
func Fill(sql string, with func(i int) string) string {
	parts := strings.Split(sql, "\x00")
	for at := 1; at < len(parts); at += 2 {
		i, _ := strconv.Atoi(parts[at]) // written by Param
		parts[at] = with(i)
	}
	return strings.Join(parts, "")
}
