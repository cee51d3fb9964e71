package keyreuse

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/ratelog"
	"github.com/tidewire/tidewire/internal/base/workers"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

const (
	// maxRowEvents bounds the events that wait for the store: see [roomFor].
	maxRowEvents = 100_000
	// maxVerified bounds the rows that need no look at the store.
	maxVerified   = 50_000
	ledgerWorkers = 4
	// ledgerPause lets the updates of a busy row share one write.
	ledgerPause = 100 * time.Millisecond
	// ledgerRetry is the pause after a failure, and bounds the last pass of a node that stops.
	ledgerRetry = time.Second
)

// rowID names the row that guards some of the data of a rule.
type rowID struct {
	scope string // of the rule
	key   string // the texts of its key columns, joined by keySeparator
}

// keySeparator cannot be part of a name.
const keySeparator = "\x00"

// backlog is what the record of a row has yet to reflect.
type backlog struct {
	events []rowEvent
	// taken is how many of the events are being applied.
	taken int
	// notes counts the writes of the row's data.
	notes int
	// regrants counts the changes of its memberships.
	regrants int
	// notedAt and regrantedAt are the times of the last write and the last such change.
	notedAt, regrantedAt time.Time
	// emptyAt is when a search began that has found no data of the row.
	emptyAt    time.Time
	prefetched *prefetched
}

// Ledger keeps an [owner] for each row that guards retained data. The feed queues events, which are
// applied in the background, or at once when somebody opens the row's data. Its methods may be
// called from any goroutine.
type Ledger struct {
	guards  *rowguard.Guards
	opts    Options
	log     *ratelog.Logger
	started time.Time
	tap     sync.Once
	wake    chan struct{} // has an element if there may be work
	// added counts the records that this node has added to stores since its last sweep.
	added   atomic.Int64
	crowded chan struct{} // has an element if those have reached sweepAfterAdded
	// overflowed has an element if there may be an overflow to drain.
	overflowed chan struct{}
	// backfillDue has an element if a rule may need its backfill.
	backfillDue chan struct{}
	seed        string // of the filters

	mu         sync.Mutex               // guards below; nothing is locked under it
	rules      map[string]*followedRule // by scope, including former ones
	listings   map[*rowguard.Rule]listing
	gaps       map[string][]*gap            // by scope, oldest first
	journals   map[string]*journal          // by scope
	audiences  map[string]rowcheck.Audience // by entity
	outdated   bool                         // the audiences may not fit the rules
	position   feed.Position
	resetTo    feed.Position // where the feed last began
	lastReset  time.Time
	lastGap    time.Time // when the feed last left changes out
	backlogs   map[rowID]*backlog
	queued     int
	progressAt time.Time       // when the background last applied a backlog
	failing    map[string]bool // the scopes for which the last flush has failed
	rekeying   rekeying
	omissions  map[string]omission    // by scope
	overflows  map[string][]*overflow // by scope, oldest first
	verified   map[rowID]time.Time    // when a record was found current, and withheld nothing
	// unverifiedAt is when any row may last have changed in a way that only a read shows.
	unverifiedAt time.Time
	// unrecorded has the last deletions of rows without a record, which may have copies on devices.
	unrecorded map[rowID]rowEvent
	busy       map[rowID]*turn

	bases          map[string]*basis // by entity
	basesChangedAt time.Time         // of the last reload or reset
	crowds         map[rowID]*crowd

	refusedAt time.Time // when PostgreSQL last refused to create the table of records
}

// New returns the follower for some guards. It starts nothing.
func New(g *rowguard.Guards, o Options) *Ledger {
	for kind, keeper := range o.Keepers {
		keeper.data = keeper.Store
		keeper.Store = keeper.recordStore(kind)
	}
	return &Ledger{
		guards: g, opts: o, log: ratelog.New(o.Logger), started: time.Now(),
		wake: make(chan struct{}, 1), lastGap: time.Now(), audiences: map[string]rowcheck.Audience{},
		unrecorded: map[rowID]rowEvent{}, listings: map[*rowguard.Rule]listing{}, crowded: make(chan struct{}, 1),
		gaps: map[string][]*gap{}, backlogs: map[rowID]*backlog{}, verified: map[rowID]time.Time{}, busy: map[rowID]*turn{},
		overflows: map[string][]*overflow{}, overflowed: make(chan struct{}, 1), journals: map[string]*journal{},
		omissions: map[string]omission{}, backfillDue: make(chan struct{}, 1), seed: rand.Text(),
		bases: map[string]*basis{}, crowds: map[rowID]*crowd{},
	}
}

// Follow sets the rules. Without one over retained data, the ledger gets nothing from the feed.
func (l *Ledger) Follow(declared []*rowguard.Rule) {
	var rules []*followedRule
	for _, r := range declared {
		if l.opts.Keepers[r.Kind] != nil && !r.IsTransient {
			rules = append(rules, &followedRule{Rule: r})
		}
	}
	if len(rules) > 0 {
		l.tap.Do(func() { l.opts.Engine.Tap(l) })
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	earlier := l.rules
	l.rules = map[string]*followedRule{}
	for scope, r := range earlier {
		if l.opts.Keepers[r.Kind].Database == nil && hasRuleFor(rules, r.Kind, r.Entity) {
			l.rules[scope] = &followedRule{Rule: r.Rule, isFormer: true}
		}
	}
	for _, r := range rules {
		l.rules[r.Scope] = r
	}
	maps.DeleteFunc(l.gaps, func(scope string, _ []*gap) bool { return l.rules[scope] == nil })
	maps.DeleteFunc(l.overflows, func(scope string, _ []*overflow) bool { return l.rules[scope] == nil })
	maps.DeleteFunc(l.journals, func(scope string, _ *journal) bool { return l.rules[scope] == nil })
	l.outdated = true
	l.basesChangedAt = time.Now()
	l.unverifyRecordsLocked()
	clear(l.listings)
	for entity := range l.audiences {
		if !slices.ContainsFunc(rules, func(r *followedRule) bool { return r.Entity == entity }) {
			delete(l.audiences, entity)
			delete(l.bases, entity)
		}
	}
	l.signal()
	notify(l.backfillDue)
}

func (l *Ledger) signal() { notify(l.wake) }

// received waits for a value, and reports false if ctx ends first.
func received[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (l *Ledger) allRules() []*followedRule {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Values(l.rules))
}

func (l *Ledger) rulesOf(entity string) []*followedRule {
	return slices.DeleteFunc(l.allRules(), func(r *followedRule) bool { return r.Entity != entity })
}

// audienceOf also makes the ledger follow the entity's table.
func (l *Ledger) audienceOf(ctx context.Context, entity string) (rowcheck.Audience, error) {
	audience, err := l.opts.Engine.Audience(ctx, entity)
	if err != nil {
		return audience, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.audiences[entity] = audience
	return audience, nil
}

// findTables reports whether the tables of all rules are followed.
func (l *Ledger) findTables(ctx context.Context) bool {
	l.mu.Lock()
	outdated := l.outdated
	l.outdated = false
	l.mu.Unlock()
	if !outdated {
		return true
	}
	complete := true
	for _, r := range l.allRules() {
		if _, err := l.audienceOf(ctx, r.Entity); err != nil {
			complete = false
		} else if _, err := l.basisOf(ctx, r); err != nil {
			complete = false
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outdated = l.outdated || !complete
	return complete
}

func (l *Ledger) backlogLocked(id rowID) *backlog {
	if l.backlogs[id] == nil {
		l.backlogs[id] = &backlog{}
	}
	return l.backlogs[id]
}

// run applies the backlogs until ctx ends, and once more then.
func (l *Ledger) run(ctx context.Context) {
	for received(ctx, l.wake) {
		found := l.findTables(ctx)
		joined := l.joinLists(ctx)
		replayed := l.replayAllGaps(ctx)
		l.wakeCrowds()
		flushed := l.flush(ctx, readIfUsed)
		pause := ledgerPause
		if !found || !joined || !replayed || !flushed {
			pause = ledgerRetry
			l.signal()
		}
		backoff.Sleep(ctx, pause)
	}
	l.handOver(context.WithoutCancel(ctx))
}

// handOver leaves to the journal what a node that stops cannot store in time.
func (l *Ledger) handOver(ctx context.Context) {
	flushing, cancel := context.WithTimeout(ctx, ledgerRetry)
	defer cancel()
	l.flush(flushing, eventsOnly)
	writing, cancel := context.WithTimeout(ctx, journalPatience)
	defer cancel()
	for _, rule := range l.allRules() {
		if err := l.writeJournal(writing, rule, stopping); err != nil {
			l.warnOfJournal(err)
		}
	}
}

// flush reports whether it has applied all backlogs. After a failure it gives up on the other rows
// of that rule, which depend on the same store and tables.
func (l *Ledger) flush(ctx context.Context, mode settling) bool {
	byScope := map[string][]rowID{}
	l.mu.Lock()
	for id := range l.backlogs {
		byScope[id.scope] = append(byScope[id.scope], id)
	}
	l.mu.Unlock()
	failed := map[string]bool{}
	for scope, ids := range byScope {
		if !l.flushRows(ctx, ids, mode) {
			failed[scope] = true
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failing = failed
	return len(failed) == 0
}

func (l *Ledger) flushRows(ctx context.Context, ids []rowID, mode settling) bool {
	l.searchForBulk(ctx, ids)
	for batch := range slices.Chunk(ids, prefetchBatch) {
		if !l.flushBatch(ctx, batch, mode) {
			return false
		}
	}
	return true
}

func (l *Ledger) flushBatch(ctx context.Context, ids []rowID, mode settling) bool {
	l.prefetch(ctx, ids)
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	workers.Each(ids, ledgerWorkers, func(id rowID) {
		if ctx.Err() != nil {
			return
		}
		_, err := l.settle(ctx, id, mode)
		if err != nil && !errors.Is(err, context.Canceled) {
			l.log.Warn("the changes of rows that guard retained data could not be stored", err.Error())
			giveUp()
		}
	})
	return ctx.Err() == nil
}

// turn is the work of one goroutine on the record of a row.
type turn struct {
	mode settling
	// interrupt is set for background work that may wait for SQLite's write lock. An opening ends
	// such work and takes it over.
	interrupt context.CancelFunc
	done      chan struct{} // closed when the record is free again
}

// lock lets one goroutine at a time work on the record of a row.
func (l *Ledger) lock(ctx context.Context, id rowID, mine *turn) (unlock func(), err error) {
	mine.done = make(chan struct{})
	for {
		l.mu.Lock()
		other := l.busy[id]
		if other == nil {
			l.busy[id] = mine
		}
		l.mu.Unlock()
		if other == nil {
			break
		}
		if mine.mode == opening && other.interrupt != nil {
			other.interrupt()
			l.signal()
		}
		if !received(ctx, other.done) {
			return nil, ctx.Err()
		}
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.busy, id)
		close(mine.done)
	}, nil
}
