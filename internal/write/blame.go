package write

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// The database tests a write rule and the entity's visible together, and says only that they do not
// both hold. The functions here work out from memory which of them failed, so that a missing claim
// is reported as the cause only if the failed condition reads it.

// claimsOf returns the paths of the claims that a query reads. The query may be nil.
func claimsOf(q *query.Query) (paths []string) {
	if q == nil {
		return nil
	}
	for _, name := range q.ActorParams() {
		paths = append(paths, strings.TrimPrefix(name, actorPrefix))
	}
	return paths
}

// blamedForNewRow returns the claims that are read by a condition which the row after the write
// certainly fails. attempted is nil if that row is not known.
func (r *run) blamedForNewRow(attempted row.Row) []string {
	if r.alone.visible == nil || r.alone.newRule == nil { // only one condition applies
		return claimsOf(r.result)
	}
	ofRule, ofVisible := claimsOf(r.alone.newRule), claimsOf(r.alone.visible)
	rule, visible := r.outcomeOf(r.alone.newRule, attempted), r.outcomeOf(r.alone.visible, attempted)
	var blamed []string
	if rule == conditionFails || visible == conditionHolds {
		blamed = append(blamed, ofRule...)
	}
	if visible == conditionFails || rule == conditionHolds {
		blamed = append(blamed, ofVisible...)
	}
	// Whichever condition failed, it reads the claims that both read.
	common := slices.DeleteFunc(ofRule, func(path string) bool { return !slices.Contains(ofVisible, path) })
	return append(blamed, common...)
}

// conditionOutcome is what memory tells about a condition and a row.
type conditionOutcome int

const (
	conditionUndecided conditionOutcome = iota
	conditionHolds
	conditionFails
)

func (r *run) outcomeOf(q *query.Query, record row.Row) conditionOutcome {
	if record == nil || q.Computes() {
		return conditionUndecided
	}
	b, err := r.bind(q, nil)
	switch {
	case err != nil:
		return conditionUndecided
	case b.Match(record) != query.True:
		return conditionFails
	case q.Class == query.Rerun || len(q.Watches()) > 0 || !b.Decides(record):
		// Only the database can confirm the match.
		return conditionUndecided
	}
	return conditionHolds
}

// loneConditions has each condition of a write compiled without the others. They are never sent to
// the database. One that does not apply is nil.
type loneConditions struct {
	visible *query.Query
	// oldRule and newRule are the write rules for the row before and after the write.
	oldRule, newRule *query.Query
}
