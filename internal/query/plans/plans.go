// Package plans carries what the query compiler tells the engine and nobody else. Package query is
// public, so its types embed an [Attachment] instead of exporting these facts. The types here take
// those of package query as parameters, because that package imports this one.
package plans

import (
	"encoding/json"
	"fmt"

	"github.com/tidewire/tidewire/internal/base/attach"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query/offered"
	"github.com/tidewire/tidewire/internal/query/rulecost"
)

// Attachment holds a value that only [Of] can reach.
type Attachment[T any] = attach.Point[T]

// Of returns the attachment that a compiled query or include embeds.
func Of[T any](holder attach.Holder[T]) *T { return attach.Of(holder) }

// Guard is the attachment of a definition. It has what is known of its guard and its origin.
type Guard struct {
	// Inputs are those that the guard reads. Nil means that they are unknown.
	Inputs []string
	// Public means that the guard admits everyone.
	Public bool
	// Generated means that Tidewire has put the definition together from declared conditions. The
	// limits are for each of those, and not for their sum.
	Generated bool
}

// CountedRows describes what the count(*) of a query with values counts.
type CountedRows[Q any] struct {
	// Rows selects those rows. It is never run.
	Rows *Q
	// Group has the columns that name a group, and Counts the names of the values.
	Group, Counts []string
}

// GrantingTable is one mention of a stored table in an access rule.
type GrantingTable struct {
	Table *row.Table
	Reads row.Mask
	// Key has the columns that are compared with the key of the query's table. It may be nil.
	Key []int
}

// Query is the attachment of a compiled query Q.
type Query[Q any] struct {
	// Restricted means that an access rule applies to the query's own rows.
	Restricted bool
	// RuleColumns returns the columns of its own table that those rules read.
	RuleColumns func() []int
	// GrantingTables returns the tables whose rows can make those rules hold.
	GrantingTables func() []GrantingTable
	// LastWindow means that the query is the largest window of a list that ends there. Its limit
	// lacks the row by which clients learn that more follow.
	LastWindow bool
	// ClockLiteral is a literal such as 'today' in a query that declares no interval, or empty. The
	// compiled definition then has an assumed one.
	ClockLiteral string
	// FilteredDenyLists are those in its access rules, perhaps more than once.
	FilteredDenyLists []FilteredDenyList
	// Clock is nil unless an access rule of the query or of an include reads $now.
	Clock *Clock
	// ReadsClock means that any of its own conditions does.
	ReadsClock bool
	// Admission is nil unless the catalog has asked for one.
	Admission *Admission
	// Split divides the query. It returns nil if no two actors could share more by that. It
	// compiles the query several times, with the catalog that the query was compiled with.
	Split func() *Split[Q]
	// Prove returns nil if the query gains nothing by proofs and checks. It compiles like Split.
	Prove func() *Proved[Q]
	// Cost reports on the form that Split or Prove gives the query.
	Cost func() rulecost.Report
	// Choices describes what clients may filter and sort by.
	Choices func() offered.Choices
	// MarkedPredicate returns the *query.Predicate of a served shape, given the declared query of a
	// form and the prefix for the IDs of its subqueries.
	MarkedPredicate func(declared *Q, prefix string) any
	// CountedRows is set for a query with values. It returns nil unless one of them is a count(*)
	// that clients can follow.
	CountedRows func() *CountedRows[Q]
	// HasProofs means that some of its includes, on any level, are proofs.
	HasProofs bool
	// Fields are the members of a row as it is sent: its columns by name, and then its includes.
	// CanonicalFields has them all by name.
	Fields, CanonicalFields []Field
	// ByKeys returns a statement for the present versions of some rows of the query's table,
	// whatever its predicate says. It selects NULL for all columns but the given ones and the key.
	ByKeys func(rows []row.Row, columns row.Mask) (sql string, args []any)
	// Branch returns the read of at most limit rows for a bound of the query. ok is false unless
	// its database reads batches by UNION ALL, and separate statements would be worse.
	Branch func(bound any, limit int) (_ Branch, ok bool)
	// Screening is nil unless a stored value can make the query's where fail.
	Screening *Screening
	// Search is nil unless each row of a result matches the query's search.
	Search *Search
	// Negated means that the query is a watch or a proof in which a new row may take access away.
	Negated bool
	// Narrows means that the query is a watch whose values are a parameter of another watch.
	Narrows bool
	// Unprepared means that the best plan for a read depends on how common its arguments are. A
	// plan that scans in the order of a list, for example, fills a page early only for common ones.
	Unprepared bool
	// Sources returns the stored tables that the query's own statement reads.
	Sources func() []Source
	// RuleInputs returns what the access rules in that statement read.
	RuleInputs func() []RuleInput
	// Allows reports whether the access rules are known to hold for a row of the query's table, by
	// the inner rows in a *query.Sets. The row need not meet the other conditions.
	Allows func(sets any, r row.Row) bool
	// Uses describes the conditions. Like Excludes, it is nil for a query with sql or values.
	Uses func() Uses
	// Excludes reports whether the conditions are known to fail for every row that has a value in a
	// column. A value that is not exact stands for any but NULL.
	Excludes func(column int, v row.Value, exact bool) bool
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
	// Implies is set for the query of a watch whose condition memory decides exactly. Given the
	// *query.Bound of two such queries over one table, it reports whether all rows of the first are
	// known to be among those of the second.
	Implies func(narrow, wide any) bool
}

// Screening divides a read, so that a policy can be asked before the expressions of where run.
// Each function takes the *query.Bound of the query, and selects in its order.
type Screening struct {
	// Candidates is the read without those expressions. after is as in a query.Read.
	Candidates func(bound any, limit, offset int, after row.Row) (sql string, args []any)
	// Among is the whole read for the rows with some keys. It evaluates nothing for other rows.
	Among func(bound any, keys []row.Row) (sql string, args []any)
}

// Search tells which changed rows cannot be in a result, because they lack the words of its search.
type Search struct {
	// HasWords reports whether the search of an input can fail.
	HasWords func(input string) bool
	// Misses returns a *query.Bound that selects the key of a row if its stored version does not
	// match the search of an input.
	Misses func(input string, r row.Row) (any, error)
}

// FilteredDenyList is a set whose rows deny access, with an entity that hides some of them although
// the set does not name it.
type FilteredDenyList struct{ Set, Entity string }

// RuleInput is a table of which access rules read some columns.
type RuleInput struct {
	Table   *row.Table
	Columns row.Mask
	// Grants means that the deletion of a row may take away the access to others, and Denies that
	// an insertion may.
	Grants, Denies bool
	// Included means that the rules are those of an include.
	Included bool
	// Subject means that the columns are those of the row that the query selects or aggregates.
	Subject bool
}

// RuleCost serves [rulecost.Of].
func (q *Query[Q]) RuleCost() rulecost.Report { return q.Cost() }

// Offered serves [offered.By].
func (q *Query[Q]) Offered() offered.Choices { return q.Choices() }

// Field is a member of a row as a JSON object. One of Column and Include is a position, and the
// other is negative.
type Field struct {
	Name            string
	Quoted          []byte
	Column, Include int
}

// Split divides a query whose inputs pin every column that some of its rules read. Those rules are
// then one truth value for each actor. If it is true, the query's result is that of Shared, less
// the included rows that fail Checks; otherwise the query selects no row.
type Split[Q any] struct {
	// Gate has those rules, and the conditions that pin the columns. It takes the query's input.
	Gate *Q
	// Pinned returns a row of Gate's table with the values that an input pins.
	Pinned func(input string) (row.Row, error)
	// Shared is the query without those rules. It reads only SharedParams of the input.
	Shared       *Q
	SharedParams []string
	// Checks has, by the index of each include, the rule that Shared leaves out of it, or nil. Each
	// takes the query's input. The slice is nil if Shared has the rules of all includes.
	Checks []*Q
	// WideChecks are the same rules with a watch for every table. Checks have none for the tables
	// that Shared has proofs of, so these serve where a proof has too many rows.
	WideChecks []*Q
	// Empty is the one row that the query returns if it selects none, or nil. Only totals have one.
	Empty row.Row
}

// Include is the attachment of a compiled include N.
type Include[N any] struct {
	// Params names what the include and those below it read of the query's input.
	Params []string
	// Unjoined is the include with a BindAll that ignores the parents. It is nil if the parents
	// narrow the inner rows of the include's subqueries.
	Unjoined *N
	// Junction is nil unless the include has a through whose rows can be followed one by one.
	Junction *Junction[N]
	// Comparable are the links whose equality memory can decide by the values alone.
	Comparable []Link
	// ParentColumns stand for those of the parent's table, but compare all values by their bytes.
	ParentColumns []row.Column

	// Decided means that memory can decide every condition, given the inner rows.
	Decided bool
	// ReadsParent means that the include's where reads a column of the parent.
	ReadsParent bool
	// Paired has a query that takes the query's input, and matches a related row that is followed
	// by its parent. It is nil if only a bound for one parent can say whether the two are related.
	Paired *N
	// Implies is nil unless the where reads the parent, and memory decides the whole join. Given a
	// *query.Bound of Paired and two parents with the same links, it reports whether the rows of
	// the first are known to be among those of the second.
	Implies func(paired any, narrow, wide row.Row) bool
	// Owned means that a foreign key rules out related rows that are older than their parent.
	Owned bool
	// Inherited means that the join takes the place of the entity's rule, which says no more.
	Inherited bool
	// Checked is nil unless one of [Split.Checks] takes the place of the entity's rule. It has the
	// columns that the check reads.
	Checked row.Mask
	// CheckedByLinks means that the check reads only linked columns, and so has one verdict for all
	// related rows of a parent.
	CheckedByLinks bool
	// Proof is nil unless the include is hidden. Such includes follow all others of their parent.
	Proof *Proof[N]
}

// Link is a column of the related table and the parent's column that it equals.
type Link struct{ Child, Parent int }

// Junction describes the junction table of an include.
type Junction[N any] struct {
	// Rows selects the junction rows of one parent. Its one link leads to the parent.
	Rows *N
	// Related is the junction's column that holds values of Target, a column of the related table.
	Related, Target int
}

// Only returns the canonical text of an input with the named parameters alone.
func Only(input string, names []string) (string, error) {
	if len(names) == 0 {
		return "{}", nil
	}
	var all map[string]json.RawMessage
	if err := json.Unmarshal([]byte(input), &all); err != nil {
		return "", fmt.Errorf("plans: reading an input: %w", err)
	}
	text := []byte{'{'}
	for i, name := range names {
		if all[name] == nil {
			return "", fmt.Errorf("plans: the input lacks parameter %s", name)
		}
		if i > 0 {
			text = append(text, ',')
		}
		text = row.AppendJSON(text, row.Type{Kind: row.Text}, row.TextValue(name))
		text = append(text, ':')
		text = append(text, all[name]...)
	}
	return string(append(text, '}')), nil
}
