package query

import (
	"github.com/tidewire/tidewire/internal/db/row"
)

// Facts are what the compiler has found out about a [Query] for the engine and for writes.
type Facts struct {
	// Restricted means that an access rule applies to the query's own rows.
	Restricted bool
	// LastWindow means that the query is the largest window of a list that ends there. Its limit
	// lacks the row by which clients learn that more follow.
	LastWindow bool
	// ClockLiteral is a literal such as 'today' in a query that declares no interval, or empty. The
	// compiled definition then has an assumed one.
	ClockLiteral string
	// Clock is nil unless an access rule of the query or of an include reads $now.
	Clock *Clock
	// ReadsClock means that any of its own conditions does.
	ReadsClock bool
	// Admission is nil unless the catalog has asked for one.
	Admission *Admission
	// HasProofs means that some of its includes, on any level, are proofs.
	HasProofs bool
	// Fields are the members of a row as it is sent: its columns by name, and then its includes.
	// CanonicalFields has them all by name.
	Fields, CanonicalFields []Field
	// Search is nil unless each row of a result matches the query's search.
	Search *Search
	// Negated means that the query is a watch or a proof in which a new row may take access away.
	Negated bool
	// Narrows means that the query is a watch whose values are a parameter of another watch.
	Narrows bool
	// Unprepared means that the best plan for a read depends on how common its arguments are. A
	// plan that scans in the order of a list, for example, fills a page early only for common ones.
	Unprepared bool
	// Capacities has the bytes or items that a mutation has declared for some inputs. They replace
	// the usual bounds, and that of the whole input. It is set before the query is used.
	Capacities map[string]int
	// WholeAsRole means that the statement runs under the role, whatever its sources are.
	WholeAsRole bool
	// Missed are the withheld relations whose rows could change the result, also in an include.
	Missed []row.Name
	// Pins, if not empty, is a SELECT without rows that runs under Tidewire's own role before each
	// read. It fails if certain tables have other columns by now, and otherwise locks them.
	Pins string
	// Timeless means that the query is a watch whose condition memory decides exactly, and at any
	// time alike. Only its bounds may be compared by [Bound.Implies].
	Timeless bool
}

// origin has what it takes to compile a query again. Only the results of [CompileWith] have one.
type origin struct {
	parts splitter
	// replaying is the catalog for compilations that must not ask the database.
	replaying Catalog
	// countedRows compiles once. It is nil for a query without values.
	countedRows func() *CountedRows
}

// offline returns a splitter that asks no database.
func (o *origin) offline() splitter {
	parts := o.parts
	parts.catalog = o.replaying
	return parts
}

// Split divides the query. It returns nil if no two actors could share more by that. It compiles
// the query several times, with the catalog that the query was compiled with.
func (q *Query) Split() *Split { return q.origin.parts.split() }

// WithoutEntityRule returns the query against which clients match rows, since they have only rows
// that they may see. It compiles like [Query.Split]. A query under policies stays as it is.
func (q *Query) WithoutEntityRule() (*Query, error) {
	parts := q.origin.parts
	if parts.def.EntityVisible == "" || len(q.RowSecurity) > 0 {
		return q, nil
	}
	parts.def.EntityVisible = ""
	bare, err := CompileWith(parts.def, parts.table, parts.catalog)
	if err == nil {
		bare.Class, bare.Reason = q.Class, q.Reason
	}
	return bare, err
}

// Prove returns nil if the query gains nothing by proofs and checks. It compiles like
// [Query.Split].
func (q *Query) Prove() *Proved { return q.origin.parts.prove() }

// RuleCost reports on the form that [Query.Split] or [Query.Prove] gives the query. It compiles the
// query again, but asks no database.
func (q *Query) RuleCost() RuleCost { return q.origin.offline().cost() }

// CountedRows returns nil unless one of the query's values is a count(*) that clients can follow.
func (q *Query) CountedRows() *CountedRows {
	if q.origin == nil || q.origin.countedRows == nil {
		return nil
	}
	return q.origin.countedRows()
}
