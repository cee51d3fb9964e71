package access

import "time"

// RowGuard lets a row of the database decide who may use a channel or an object. An actor may
// subscribe while an entity shows it the row whose key is in the name. Access follows the database
// in both directions. The ordinary [Guard] is asked first, and both must allow. Backends bypass
// both.
type RowGuard struct {
	// Entity names the entity of the row. It is required.
	Entity string
	// Key maps columns of the primary key to placeholders of the pattern. A column that is not
	// listed takes the placeholder with its own name.
	Key map[string]string
	// Write is an SQL condition on the row that publishing needs as well. It may use named rules
	// and subqueries. Empty means that clients cannot publish.
	Write string
	// NoBarrier delivers the messages of backends at once. By default they wait until the node has
	// applied every revocation that was committed before them.
	NoBarrier bool
	// Every accepts that access ends up to this late where only a read can find out: under policies
	// that PostgreSQL evaluates and that read the clock, dynamic SQL or a table which the change
	// feed lacks. The row is then reread at this interval, which is at least a second. With zero,
	// such a guard admits nobody.
	Every time.Duration
	// NeverReused promises that the key of a deleted row never goes to another row. Members are
	// then not compared after an undo, and a deletion and an insert in one PostgreSQL transaction
	// count as an update.
	NeverReused bool
}
