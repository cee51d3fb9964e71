package query

import (
	"github.com/tidewire/tidewire/internal/db/row"
)

// MaxProofRows bounds the rows of one table that are kept for one key of a proof.
const MaxProofRows = 200

// OwnRule is the value of [Proof.For] for the rule of the query's own rows.
const OwnRule = -1

// Proof describes a hidden include. It has the rows of one table in a rule that an equality
// links to the decided row, or to another such table. They are the same for all actors.
type Proof struct {
	// For is the index of the include whose rule it serves, or [OwnRule].
	For int
	// Source is the number of the table within that rule, by which [Evidence] has its rows.
	Source int
	// Wide means that a whole tenant is likely to share the value of its link.
	Wide bool
	// Grant is nil unless For is OwnRule.
	Grant *Grant
}

// Grant says how a change of a proof's table can bring rows into a list.
type Grant struct {
	// Negated means that the old version of a changed row can do that, and not the new one.
	Negated bool
	// Referenced means that a foreign key rules out older rows that refer to a new one.
	Referenced bool
	// Probe selects the first rows of the list's table that a changed row decides, for any actor.
	// The changed row is its parent.
	Probe *Nested
	// Watch is the position in the watches of [Choice.Routing] that says which rows matter to one
	// list. Selective means that the actor or the input narrows them.
	Watch     int
	Selective bool
	// Narrowed means that they do so in each branch of the rule, so that a row names its lists.
	Narrowed bool
	// Anchor means that the rows of this table name the lists which a new row can enter.
	Anchor bool
	// SameAnchors means that all rows of a probe have the same rows in the anchors.
	SameAnchors bool
}

// Proved is the form of a query whose memory and work do not depend on the size of the tenant.
// It serves results that actors do not share.
type Proved struct {
	// Includes is the query without the rules that Checks have, and with the proofs.
	Includes *Query
	// Checks is like [Split.Checks].
	Checks []*Query
	// Choice is nil unless the rule of the query's own rows has proofs.
	Choice *Choice
	// Counts means that the query has totals. Includes and Choice are then about the rows that it
	// counts, and not about its result.
	Counts bool
}

// Choice describes a list whose rows the rule chooses, such as the newest messages of all channels
// that the actor may see. Own and Routing have the predicate of the query, so a bound of that
// serves them too.
type Choice struct {
	// Own has only the watches of the actor's own rows.
	Own *Query
	// Routing has these watches, and then one for each proof.
	Routing *Query
	// Filter has the conditions that the rows of all lists meet. It has no parameters.
	Filter *Query
	// Narrowed means that the actor or the input narrows the rows by their own columns.
	Narrowed bool
}

// Evidence has the rows of the proofs of one row, by [Proof.Source].
type Evidence struct{ Sources []ProofRows }

// ProofRows are the rows of one table that can matter. The zero value means that none is known.
type ProofRows struct {
	Rows     []row.Row
	Complete bool
}
