package sqlinfo

import "github.com/tidewire/tidewire/internal/db/feed"

// Sifter is a [feed.InvalidatingSink] that can pick the changes that it needs from a transaction
// that is too large to deliver. The feed still commits that transaction with one [feed.Invalidate]
// for each table, and the sink uses what it has picked where it can.
type Sifter interface {
	// Sift gets all changes of tx in their order, in one or more calls on the sink's goroutine.
	// It returns false when it wants no more of them: because those that it needs take over
	// maxBytes, or because one has no rows. A feed that has to stop early passes such a change.
	//
	// At the first call, the sink has received all earlier transactions, and each read that begins
	// from then on includes tx. After a lost connection, the transaction begins again with another
	// value of tx.
	Sift(tx *feed.Tx, changes []feed.Change, maxBytes int) (wantsMore bool)
}
