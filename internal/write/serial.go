package write

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// lockClass is the first key of the advisory locks: "TWst" in ASCII. The second is the table's OID.
const lockClass = "1415017332"

// serialLocks returns the statements that make strict writes take turns where row locks cannot
// protect their rules, as with count(*) < 3: the row that would break the rule does not exist yet.
// A write locks its own table and those that such rules read, in the order of their names, until it
// commits. Each statement returns the isolation level.
func (w *Write) serialLocks(p *plan) (locks []sqltx.Statement, _ error) {
	if p.strictness != takesTurns {
		return nil, nil
	}
	if p.dialect().NoTransactionLocks {
		return nil, misdeclared("%s, and %s cannot lock a count or a negated subquery: "+
			"enforce the rule by a constraint or in your backend, and write strict: false in the entity",
			w.whyStrict(), p.dialect().Title)
	}
	names := []string{(&builder{t: p.table}).table()}
	for _, read := range p.innerReads() {
		if !read.Protected() {
			names = append(names, (&builder{t: read.Table}).table())
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		locks = append(locks, sqltx.Statement{Select: feed.Select{
			Table: p.fingerprint.Table, Args: []any{name},
			SQL: `SELECT current_setting('transaction_isolation') FROM pg_advisory_xact_lock(` + lockClass + `, $1::regclass::oid::int4)`,
		}})
	}
	return locks, nil
}

// checkIsolation restarts a transaction whose snapshot predates its locks, so that its rules would
// miss the write that it has waited for.
func checkIsolation(locked []sqltx.Result) error {
	if len(locked) > 0 && locked[0].Rows[0][0].Text() == "repeatable read" {
		return sqltx.ErrNotSerializable
	}
	return nil
}
