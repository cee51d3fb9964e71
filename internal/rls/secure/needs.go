package secure

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"

	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

// PlansWith is [Watcher.Plans] for a query that also needs other plans than those of entities. The
// watcher keeps these current too, until [Watcher.Retain] drops them.
func (w *Watcher) PlansWith(ctx context.Context, needs []rlsplan.Need) (*rlsplan.Set, error) {
	if current := w.current(); current != w {
		return current.PlansWith(ctx, needs)
	}
	if _, err := w.Plans(ctx); err != nil {
		return nil, err
	}
	if set, missing := w.missing(needs); len(missing) == 0 {
		return set, nil
	}
	unlock, err := w.lockPlanning(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	before, missing := w.missing(needs)
	// Without entities, nothing has read the catalog yet. A table that is newer than the last check
	// would be denied to everyone until the next.
	if before == nil || !before.Outdated && slices.ContainsFunc(missing, before.Predates) {
		w.mu.Lock()
		w.addNeedsLocked(missing)
		w.edits++
		w.mu.Unlock()
		err := w.refresh(ctx)
		return w.Last(), err
	}
	set, err := before.Extend(ctx, missing)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	w.addNeedsLocked(missing)
	w.set = set
	w.mu.Unlock()
	w.logFindings(before, set)
	return set, nil
}

// current returns the watcher that has taken over, or else w.
func (w *Watcher) current() *Watcher {
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.successor, w)
}

// missing returns the present set, and the needs for which it has no plan.
func (w *Watcher) missing(needs []rlsplan.Need) (*rlsplan.Set, []rlsplan.Need) {
	w.mu.Lock()
	defer w.mu.Unlock()
	planned := func(need rlsplan.Need) bool {
		return w.set != nil && w.set.Plans[need.Name] != nil && reflect.DeepEqual(w.needs[need.Name], need)
	}
	return w.set, slices.DeleteFunc(slices.Clone(needs), planned)
}

func (w *Watcher) addNeedsLocked(needs []rlsplan.Need) {
	for _, need := range needs {
		w.needs[need.Name] = need
	}
	w.rouse()
}

// Retain drops the needs that do not have one of some names. It keeps those of commands, which
// writes use too. There are at most two for each entity.
func (w *Watcher) Retain(names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	count := len(w.needs)
	maps.DeleteFunc(w.needs, func(name string, need rlsplan.Need) bool { return need.Command == "" && !slices.Contains(names, name) })
	if len(w.needs) < count {
		w.edits++
		w.rouse()
	}
}

// idle reports whether there is nothing to plan.
func (w *Watcher) idle() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.entities)+len(w.needs) == 0 && !w.required
}
