// Package secure applies PostgreSQL's row-level security to the declarations of an engine. A
// [Watcher] keeps the plans of the entities current, and a [View] turns them into the conditions
// and columns that the query compiler takes.
package secure

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
)

const (
	// pollInterval is how often the catalog is checked for changes.
	pollInterval = 2 * time.Second
	// patience is how long an earlier plan stands while a changed catalog cannot be read.
	patience = 5 * time.Second
)

// Options configure a [Watcher].
type Options struct {
	Database feed.Database
	Config   sqlrole.Config
	Logger   *slog.Logger
	// Changed is called after the catalog has changed, with the entities whose plans have.
	Changed func(entities []string)
}

// Watcher plans the entities that have row-level security, and plans them again when the catalog
// changes. It asks the database nothing while there are none. It is safe for concurrent use.
type Watcher struct {
	opts    Options
	catalog sqlrole.Catalog // nil if the database has no row-level security
	wake    chan struct{}

	limits    catalogCache[*limits]                     // of [View.Catalog]
	unplanned catalogCache[map[string]query.Visibility] // the entities of [Watcher.Unplanned]

	planning chan struct{} // a lock that a context can give up waiting for; guards below
	version  string        // of the catalog that set was made for; empty if it is distrusted

	mu        sync.Mutex // guards below
	config    sqlrole.Config
	entities  []rlsplan.Entity
	needs     map[string]rlsplan.Need // by name
	writes    map[string]Write        // see NoteWrite
	observed  map[string][]row.Name
	set       *rlsplan.Set
	edits     int      // counts the changes of entities, needs and observed
	planned   int      // the value of edits that set was made for
	declared  int      // the value of edits at the last change of entities
	successor *Watcher // has taken over the entities
	required  bool     // see [Watcher.Require]
	// roleClaims are the values of the claim role that results were acquired for. See
	// [Watcher.Admit].
	roleClaims map[string]bool
}

// NewWatcher returns a watcher without entities. It starts nothing.
func NewWatcher(o Options) *Watcher {
	w := &Watcher{opts: o, config: o.Config, wake: make(chan struct{}, 1), planning: make(chan struct{}, 1)}
	w.needs, w.writes = map[string]rlsplan.Need{}, map[string]Write{}
	if db, ok := feed.As[sqlrole.Database](o.Database); ok {
		w.catalog = db.PolicyCatalog()
	}
	return w
}

// Check returns an error unless the database and the configuration allow row-level security.
func (w *Watcher) Check() error {
	if w.catalog == nil {
		return errors.New("row security needs a PostgreSQL database")
	}
	return w.Config().Check()
}

// Config returns the role and the settings, as they were given.
func (w *Watcher) Config() sqlrole.Config {
	w.mu.Lock()
	config, successor := w.config, w.successor
	w.mu.Unlock()
	if successor != nil {
		return successor.Config()
	}
	return config
}

// Declare adds an entity. [Watcher.Check] has passed.
func (w *Watcher) Declare(e rlsplan.Entity) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.setEntitiesLocked(append(slices.Clip(w.entities), e))
}

func (w *Watcher) setEntitiesLocked(entities []rlsplan.Entity) {
	w.entities = entities
	w.edits++
	w.declared = w.edits
	w.rouse()
}

// TakeOver replaces the config and the entities by those of a watcher that never runs. Writes that
// were declared with that one get their plans from this one.
func (w *Watcher) TakeOver(from *Watcher) {
	writes := from.Writes()
	from.mu.Lock()
	config, entities := from.config, from.entities
	from.successor = w
	from.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes = writes
	if !slices.Equal(w.entities, entities) || !reflect.DeepEqual(w.config, config) {
		w.config = config
		w.setEntitiesLocked(entities)
	}
}

// Entities returns the declared entities. The slice must not be changed.
func (w *Watcher) Entities() []rlsplan.Entity {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.entities
}

// Observe notes that the policies of some entities have read tables that their plans lack.
func (w *Watcher) Observe(entities []string, tables []row.Name) {
	w.mu.Lock()
	defer w.mu.Unlock()
	observed := map[string][]row.Name{}
	maps.Copy(observed, w.observed)
	for _, entity := range entities {
		for _, table := range tables {
			if !slices.Contains(observed[entity], table) {
				observed[entity] = append(slices.Clip(observed[entity]), table)
				w.edits++
			}
		}
	}
	w.observed = observed
	w.rouse()
}

func (w *Watcher) rouse() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// Last returns the plans as they were last made, or nil. It does not wait.
func (w *Watcher) Last() *rlsplan.Set {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.set
}

// Plans returns the plans of all declared entities, and makes them if there are none yet. The set
// is the same until the catalog changes.
func (w *Watcher) Plans(ctx context.Context) (*rlsplan.Set, error) {
	w.mu.Lock()
	set, complete, successor := w.set, w.planned >= w.declared, w.successor
	w.mu.Unlock()
	switch {
	case successor != nil:
		return successor.Plans(ctx)
	case complete:
		return set, nil
	}
	if err := w.Refresh(ctx); err != nil {
		return nil, err
	}
	return w.Last(), nil
}

// Run polls the catalog until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	for failing := false; ; {
		var poll <-chan time.Time
		if !w.idle() {
			err := w.Refresh(ctx)
			if err != nil && !failing && ctx.Err() == nil {
				w.opts.Logger.Warn("reading row-level security failed; retrying", "error", err)
			}
			failing = err != nil
			poll = time.After(pollInterval)
		}
		select {
		case <-poll:
		case <-w.wake:
		case <-ctx.Done():
			return
		}
	}
}

// Refresh plans again unless the catalog and the entities are as they were.
func (w *Watcher) Refresh(ctx context.Context) error {
	w.mu.Lock()
	successor := w.successor
	w.mu.Unlock()
	if successor != nil {
		return successor.Refresh(ctx)
	}
	unlock, err := w.lockPlanning(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	return w.refresh(ctx)
}

func (w *Watcher) lockPlanning(ctx context.Context) (unlock func(), _ error) {
	select {
	case w.planning <- struct{}{}:
		return func() { <-w.planning }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// refresh is Refresh for a caller that has the lock of planning.
func (w *Watcher) refresh(ctx context.Context) error {
	w.mu.Lock()
	req := rlsplan.Request{Database: w.opts.Database, Catalog: w.catalog, Config: w.config, Entities: w.entities, Observed: w.observed}
	req.Needs = slices.Collect(maps.Values(w.needs))
	before, edits, planned, required := w.set, w.edits, w.planned, w.required
	w.mu.Unlock()
	if len(req.Entities)+len(req.Needs) == 0 && !required {
		w.publish(nil, edits)
		return nil
	}
	// The version is read first, so a change during the survey causes another.
	version, err := w.catalog.Version(ctx)
	if err != nil || version == w.version && edits == planned {
		return err
	}
	set, err := w.plan(ctx, req, before, planned, version)
	if err != nil {
		return err
	}
	w.version = version
	w.publish(set, edits)
	return nil
}

// plan makes the plans. If the catalog has changed and that fails, or waits too long for a
// lock, the earlier plans are distrusted meanwhile.
func (w *Watcher) plan(ctx context.Context, req rlsplan.Request, before *rlsplan.Set, planned int, version string) (*rlsplan.Set, error) {
	if before == nil || w.version == "" || w.version == version {
		return rlsplan.Make(ctx, req)
	}
	var distrust sync.Once
	giveUp := func(cause error) {
		distrust.Do(func() {
			w.version = ""
			w.publish(before.Distrusted(cause), planned)
		})
	}
	timer := time.AfterFunc(patience, func() { giveUp(context.DeadlineExceeded) })
	req.Surveyed = func() { timer.Stop() }
	set, err := rlsplan.Make(ctx, req)
	timer.Stop()
	if err != nil && ctx.Err() == nil {
		giveUp(err)
	}
	distrust.Do(func() {}) // waits for a call of the timer, and prevents a later one
	return set, err
}

// publish puts a set in force, and logs what is new in it.
func (w *Watcher) publish(set *rlsplan.Set, edits int) {
	if set != nil {
		w.catalog.DiscardPlans(set.FoldsCaller || set.Outdated)
	}
	w.limits.clear() // Its keys would keep the earlier sets in memory.
	w.mu.Lock()
	before := w.set
	w.set, w.planned = set, edits
	roleClaims := w.roleClaimsLocked()
	w.mu.Unlock()
	if set == nil {
		return
	}
	w.logFindings(before, set)
	if before == nil {
		return
	}
	changed := set.Changed(before)
	for _, name := range changed {
		w.opts.Logger.Info("row-level security has changed", subjectAttr(name), "plan", set.Plans[name].Kind, "reason", set.Plans[name].Reason)
	}
	if !set.TreatsAlike(before, roleClaims) {
		changed = slices.Sorted(maps.Keys(set.Plans))
	}
	w.opts.Changed(changed)
}

func (w *Watcher) logFindings(before, set *rlsplan.Set) {
	for _, name := range slices.Sorted(maps.Keys(set.Plans)) {
		for _, f := range set.Plans[name].Findings {
			if !slices.Contains(before.Plan(name).Findings, f) {
				w.opts.Logger.Warn("row-level security needs attention", subjectAttr(name), "reason", f.Message, "fix", f.Fix)
			}
		}
	}
}

func subjectAttr(plan string) slog.Attr {
	if rlsplan.IsNeed(plan) {
		return slog.String("subject", rlsplan.Subject(plan))
	}
	return slog.String("entity", plan)
}
