package write

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// lockClass is the first key of the advisory locks: "TWst" in ASCII. The second is the table's OID.
const lockClass = "1415017332"

// serialLocks returns the statements that make strict writes take turns where row locks cannot
// protect their rules, as with count(*) < 3: the row that would break the rule does not exist yet.
// A write locks its own table and those that such rules read, in the order of their names, until it
// commits. Each statement returns the isolation level. SQLite has one writer anyway.
func (w *Write) serialLocks(p *plan) (locks []sqltx.Statement, _ error) {
	if !w.entity.Strict || p.dialect().OneWriter {
		return nil, nil
	}
	var tables []*row.Table
	found := false
	for _, q := range p.ruleQueries() {
		read, some := q.Unlockable()
		tables = append(tables, read...)
		found = found || some
	}
	if !found {
		return nil, nil
	}
	if p.dialect().NoTransactionLocks {
		return nil, misdeclared("strict with a count or a negated subquery needs PostgreSQL or SQLite")
	}
	var names []string
	for _, t := range append(tables, p.table) {
		names = append(names, (&builder{t: t}).table())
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
