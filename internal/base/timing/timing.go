// Package timing has the deadlines after which a node stops waiting for a better result.
//
// What a client sees depends on which side of such a deadline the work ends. A test that is about
// the earlier side extends the deadline, and so asserts the same on a machine of any speed. Only
// tests change a deadline, usually through testenv.Extend.
package timing

import (
	"sync/atomic"
	"time"
)

var (
	// Undecided bounds how long access outlasts a guard, a session check or a policy that fails.
	Undecided = &Deadline{usual: 10 * time.Minute}
	// RevokeAfter is how long revoked rows wait for the read that would remove them.
	RevokeAfter = &Deadline{usual: 150 * time.Millisecond}
	// FeedSilence is added to the time without a transaction after which a node is no longer taken
	// to be merely overloaded.
	FeedSilence = &Deadline{}
	// MaxLate bounds how long a client's other results wait for one that needs a read for a commit.
	MaxLate = &Deadline{usual: 250 * time.Millisecond}
	// MaxAlign bounds how long one subscription pauses results, which other clients may share.
	MaxAlign = &Deadline{usual: 100 * time.Millisecond}
	// OpeningPlace bounds how long the read of a subscription keeps later ones waiting.
	OpeningPlace = &Deadline{usual: 3 * time.Second}
	// OldRows bounds how long an open write reads the old versions of its rows.
	OldRows = &Deadline{usual: time.Second}
	// NewRows bounds how long an open write asks which queries show its rows.
	NewRows = &Deadline{usual: time.Second}
	// UnlockedRows bounds each batch of such questions outside the transaction.
	UnlockedRows = &Deadline{usual: 3 * time.Second}
	// Checks bounds how long the checks of responses, require and where may miss a migration.
	Checks = &Deadline{usual: 10 * time.Second}
	// WriteRules bounds how long the rules of a write may miss the migration of another table.
	WriteRules = &Deadline{usual: time.Minute}
	// Lookups bounds the snapshot and the lookups for a batch of changes, which delay all signals
	// to live endpoints.
	Lookups = &Deadline{usual: 2 * time.Second}
	// Descriptions bounds how long the ticket of a paused page waits for tables that are new to the
	// node. Adapters wait for 250 ms.
	Descriptions = &Deadline{usual: 120 * time.Millisecond}
	// Transfer bounds how long a frame is sent in parts although some of its rows may be revoked.
	Transfer = &Deadline{usual: 10 * time.Minute}
)

// Deadline is a duration that holds for the whole process. It is safe for concurrent use.
type Deadline struct {
	usual     time.Duration
	extension atomic.Int64
}

// Duration returns the present length of the deadline.
func (d *Deadline) Duration() time.Duration { return d.usual + time.Duration(d.extension.Load()) }

// Extend lengthens the deadline until restore is called.
func (d *Deadline) Extend(by time.Duration) (restore func()) {
	d.extension.Add(int64(by))
	return func() { d.extension.Add(-int64(by)) }
}
