package query

import (
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

// The names of the rules that the compiler knows by itself.
const (
	// Evaluated stands for policies that PostgreSQL evaluates.
	Evaluated = "_row_security_evaluated"
	// Unread stands for a table that the role may not read. Statements have no rows in its place.
	Unread = "_row_security_unread"
)

// Environment is the part of a [Catalog] that carries row-level security to the compiler, and the
// callbacks by which the compiler says what a condition reads.
type Environment struct {
	// Declared is set for a form, to the query that was compiled with the same catalog.
	Declared *Query
	// Served, which may be nil, is true once the query has compiled in a running engine. A name of
	// its Filter or Sort that stops fitting after that, as when its column is dropped, is left out.
	Served *atomic.Bool
	// Inner has the translated policies of the tables that other policies read. VISIBLE can name
	// them like entities, but they are none.
	Inner map[string]InnerPolicy
	// Role is the role under which statements with [Evaluated] run. Without one, such a statement
	// does not compile.
	Role string
	// WholeRows makes these statements select all columns, and not only those that the query reads.
	WholeRows bool
	// Sparse makes any statement select only the columns that the query reads.
	Sparse bool
	// Policed are the entities whose rules include PostgreSQL's policies.
	Policed []string
	// Granted has, by entity, the columns that a query may filter, sort and join by.
	Granted map[string][]string
	// Uses, if not nil, is called with each entity that a subquery, an include or sql reads.
	Uses func(entity string)
	// Limit, if not nil, is asked about each table that a query reads outside the rules of
	// entities.
	Limit func(TableRead) PolicyLimit
	// Access, if not nil, is told what a query reads beside its entity, outside access rules.
	Access func(sqlinfo.Access)
	// GrantedByColumn, if not nil, reports whether the actor's role has only column grants on a
	// relation, which do not extend to new columns.
	GrantedByColumn func(row.Name) bool
	// MayName, if not nil, reports whether Role may use the schema of a relation.
	MayName func(row.Name) bool
	// Withheld are the relations that have no rows outside access rules, for lack of a grant. In a
	// statement that reads one, the other tables have none either.
	Withheld []row.Name
	// Anonymous means that $actor.id is NULL. It is set only together with Withheld.
	Anonymous bool
	// Updates, if not nil, is asked about each entity that is named with WRITABLE.
	Updates func(entity string) (Permit, error)
	// Statement, if not nil, is told of a statement that has to run under the role.
	Statement func(sqlinfo.RoleStatement)
	// StatementClosed means that the role may not run that statement.
	StatementClosed bool
	// Called are the tables that its functions read, and whose new columns an entity would hide.
	Called []sqlinfo.Mention
	// ComparesClock, if not nil, is told of each comparison of a stored column with $now.
	ComparesClock func(timeformat.Comparison)
	// Admission, if not nil, changes what is compiled.
	Admission *AdmissionRequest
	// ProofRows replaces [MaxProofRows], unless it is zero.
	ProofRows int
	// Indexes, if not nil, returns the keys of the indexes that have all rows of a table.
	Indexes func(*row.Table) [][]row.OrderKey
	// SchemaCache is the engine's, or nil.
	SchemaCache *dbschema.Cache
}

// NoRows returns the condition that empties a table which the actor's role may not read.
func (e *Environment) NoRows() string {
	if e.Role != "" {
		return Unread + "()"
	}
	return "FALSE"
}

// Permit is what policies require of a row that is updated. The zero value requires nothing.
type Permit struct {
	Condition string
	// Before and After, if not empty, are the SQL around the columns of the row's key by which
	// PostgreSQL decides. The statement has to run under the role, in a transaction that may write.
	Before, After string
}

// InnerPolicy is a table with its translated policies.
type InnerPolicy struct {
	From, Visible string
	// AppliedBy are the entities that show only rows which pass Visible.
	AppliedBy []string
}
