package stream

import "context"

// QuietAppender is a [Store] for which it is costly to announce an entry to the other processes. In
// PostgreSQL, each notification makes every listener run a transaction, so N nodes that announce
// their heartbeats cause N×N transactions.
type QuietAppender interface {
	// AppendQuietly adds an entry like [Store.Append], but watchers in other processes may get it
	// late: at the latest with the next entry that their own process appends to the log, or that
	// anybody appends with Append. Reads find it at once.
	//
	// It also returns the heads of some other logs, so that periodic work needs one round trip.
	AppendQuietly(ctx context.Context, name string, data []byte, retain Retention, others []string) (Position, []Head, error)
}

// Seen returns the position up to which the watchers of a log have its entries. It reports false
// if the log is not watched.
func (ts *Tails) Seen(name string) (at Position, watched bool) {
	t := ts.find(name)
	if t == nil {
		return Position{}, false
	}
	t.order.Lock()
	defer t.order.Unlock()
	return t.at, true
}
