package gate

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/depend"
	"github.com/tidewire/tidewire/internal/query"
)

// Checks follow an actor's inner rows for the rules that were left out of a result's includes. They
// have a tracker for each include, by index, and nil for one without a check. Nil checks nothing.
type Checks []*depend.Tracker

// NewChecks returns checks for [LoadChecks]. They have the owner and the loan of another tracker.
func NewChecks(rules []*query.Query, in query.Input, like *depend.Tracker) (Checks, error) {
	if rules == nil {
		return nil, nil
	}
	checks := make(Checks, len(rules))
	for i, rule := range rules {
		if rule == nil {
			continue
		}
		bound, err := rule.BindShared(in)
		if err != nil {
			return nil, err
		}
		checks[i] = depend.New(like.Owner, bound, nil)
		checks[i].Loan = like.Loan
	}
	return checks, nil
}

// LoadChecks reads the inner rows of new checks with the same rules, and returns the number of
// statements. Some of the checks may be nil.
func LoadChecks(ctx context.Context, s feed.Snapshot, all []Checks) (statements int, err error) {
	all = slices.DeleteFunc(slices.Clone(all), func(c Checks) bool { return c == nil })
	for i := 0; len(all) > 0 && i < len(all[0]); i++ {
		if all[0][i] == nil {
			continue
		}
		trackers := make([]*depend.Tracker, len(all))
		for at, checks := range all {
			trackers[at] = checks[i]
		}
		n, err := depend.Load(ctx, s, trackers)
		statements += n
		if err != nil {
			return statements, err
		}
	}
	return statements, nil
}

// Sets returns the present inner rows, by include. They are exact until a tracker is outdated.
func (c Checks) Sets() []*query.Sets {
	if c == nil {
		return nil
	}
	sets := make([]*query.Sets, len(c))
	for i, t := range c {
		if t != nil {
			sets[i] = t.Sets()
		}
	}
	return sets
}

// Trackers returns the trackers, to which the caller routes the feed.
func (c Checks) Trackers() []*depend.Tracker {
	return slices.DeleteFunc(slices.Clone(c), func(t *depend.Tracker) bool { return t == nil })
}

// HasRows reports whether the inner rows were few enough to be kept.
func (c Checks) HasRows() bool {
	return !slices.ContainsFunc(c, func(t *depend.Tracker) bool { return t != nil && !t.HasRows() })
}
