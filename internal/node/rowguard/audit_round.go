package rowguard

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// With more written keys in one table than maxWritten, all rows with data are compared.
const maxWritten = 100_000

// auditRound leads from one checkpoint to the next.
type auditRound struct {
	*ledger
	audit  *audit
	rule   *Rule
	keeper *Keeper

	basis        *basis
	last, next   checkpoint
	upTo         feed.Position // behind all that next covers
	outage       *outage       // nil unless one is open
	lacksUpdates bool
	scanTime     time.Duration
}

// run uses graceful for the reads that precede its scan: see [interruptGrace].
func (r *auditRound) run(ctx, graceful context.Context) error {
	if err := r.prepare(graceful); err != nil || r.basis == nil {
		return err
	}
	if err := r.passMoment(ctx, graceful); err != nil {
		return err
	}
	r.takeWork()
	if r.outage != nil || r.lacksUpdates || r.last.Signature != r.next.Signature {
		if err := r.reviseWritten(ctx); err != nil {
			return err
		}
	}
	r.closeOutage()
	r.lacksUpdates = false
	if err := r.awaitRecords(ctx); err != nil {
		return err
	}
	return r.saveCheckpoint(ctx, r.rule, r.next)
}

func (r *auditRound) prepare(ctx context.Context) (err error) {
	if _, err := r.audienceOf(ctx, r.rule.Entity); err != nil {
		return err
	}
	r.basis, err = r.basisOf(ctx, r.rule)
	if r.basis == nil {
		return err
	}
	r.next.Signature = r.basis.signature()
	r.last, err = r.loadCheckpoint(ctx, r.rule)
	return err
}

// passMoment chooses the moment of the next checkpoint, and waits until the feed is behind it.
func (r *auditRound) passMoment(ctx, graceful context.Context) error {
	g := r.guards
	if g.WithoutFeed() {
		return errNoFeed
	}
	err := r.readInTime(graceful, func(ctx context.Context, s feed.Snapshot) (err error) {
		r.next.Moment, err = rowscan.Now(ctx, s, r.basis.Table)
		return err
	})
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := g.Wait(ctx, g.Ticket()); err != nil {
		return err
	}
	if g.WithoutFeed() {
		return errNoFeed
	}
	return nil
}

// takeWork moves to the round what the feed has noted so far.
func (r *auditRound) takeWork() {
	r.mu.Lock()
	defer r.mu.Unlock()
	// The feed notices a replaced table or partition only after some seconds.
	if r.next.Layout != "" && r.last.Layout != "" && r.next.Layout != r.last.Layout && r.audit.outage.state == outageAudited {
		r.noteOutageLocked(r.rule.scope)
	}
	if r.audit.outage.state != outageAudited {
		r.outage = r.audit.outage
	}
	r.upTo = r.position
	r.next.Position = []byte(r.upTo)
	r.lacksUpdates = r.audit.lacksUpdates
	r.audit.lacksUpdates = false
	r.audit.hasChanges = false
}

func (r *auditRound) closeOutage() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.outage == nil {
		return
	}
	r.outage.state = outageAudited
	r.outage.written = nil
	r.outage.inserted = nil
	r.outage.disputed = map[string]time.Time{}
	if r.outage == r.audit.outage && !r.audit.isDropping {
		r.audit.droppedInserts = nil
	}
}

// reviseWritten revises the records of the rows that have changed since the last checkpoint.
func (r *auditRound) reviseWritten(ctx context.Context) error {
	began := time.Now()
	written := r.scan(ctx, rowscan.Own(r.basis.Table))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	r.nameSuspects(written)
	changed := r.withChangedMemberships(ctx, written)
	r.scanTime = time.Since(began)
	if changed != nil {
		for _, key := range r.last.Uncounted {
			changed[key] = true
		}
	}
	search := r.searchAll
	if changed != nil && r.last.Signature == r.next.Signature {
		search = func(ctx context.Context, visit func(rowID)) error {
			if r.keeper.Database != nil {
				return r.searchRecordsOf(ctx, changed, visit)
			}
			for key := range changed {
				visit(rowID{r.rule.scope, key})
			}
			return ctx.Err()
		}
	}
	return r.reviseAll(ctx, search)
}

// scan returns the keys that were written since the last checkpoint. It returns nil if the database
// cannot list them, as after a migration or a timeout.
func (r *auditRound) scan(ctx context.Context, in rowscan.Keyed) map[string]bool {
	var found []row.Row
	err := r.readInTime(ctx, func(ctx context.Context, s feed.Snapshot) error {
		history, err := rowscan.Since(ctx, s, r.basis.Table, r.last.Moment)
		if err == nil {
			found, err = history.Written(ctx, in, maxWritten+1)
		}
		return err
	})
	if err != nil || len(found) > maxWritten {
		return nil
	}
	projected, _ := rowscan.Project(in.Table, in.Key)
	keys := map[string]bool{}
	for _, key := range found {
		keys[r.keyOfRow(projected, key)] = true
	}
	return keys
}

func (r *auditRound) nameSuspects(written map[string]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.outage != nil && r.outage.state == outageUnscanned {
		r.outage.state = outageScanned
		r.outage.since = r.last.Moment
		r.outage.written = written
	}
}

// withChangedMemberships adds the rows that have new memberships. Nil stands for all rows.
func (r *auditRound) withChangedMemberships(ctx context.Context, written map[string]bool) map[string]bool {
	if written == nil {
		return nil
	}
	changed := maps.Clone(written)
	for _, m := range r.basis.Memberships {
		keys := r.scan(ctx, rowscan.Keyed{Table: m.Table, Key: m.Key})
		if keys == nil {
			return nil
		}
		maps.Copy(changed, keys)
	}
	return changed
}

// searchAll visits each row that may have data.
func (r *auditRound) searchAll(ctx context.Context, visit func(rowID)) error {
	if r.keeper.Database != nil {
		return r.searchRecords(ctx, visit)
	}
	if !r.keeper.isSwept() {
		return r.searchTable(ctx, r.rule, r.basis.Table, visit)
	}
	audience, err := r.audienceOf(ctx, r.rule.Entity)
	if err != nil {
		return err
	}
	search := dataSearch{followedPattern{r.rule, audience}, r.keeper}
	for range 2 { // A lister can leave a name out.
		if err := search.searchLogs(ctx, visit); err != nil {
			return err
		}
	}
	return nil
}

// keySet saves a round from reading a row twice. It takes at most maxWritten keys.
type keySet struct {
	mu   sync.Mutex
	keys map[string]bool
}

// add reports false if the set has the key already.
func (s *keySet) add(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	isNew := !s.keys[key]
	if len(s.keys) < maxWritten {
		s.keys[key] = true
	}
	return isNew
}

func (s *keySet) remove(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.keys, key)
}

// reviseAll repeats a search until none of its rows is undecided.
func (r *auditRound) reviseAll(ctx context.Context, search func(context.Context, func(rowID)) error) error {
	revised := keySet{keys: map[string]bool{}}
	for {
		var isUndecided atomic.Bool
		err := reviseFound(ctx, search, func(ctx context.Context, id rowID) error {
			if !revised.add(id.key) {
				return nil
			}
			err := r.reviseRow(ctx, id)
			if errors.Is(err, errUnjudged) {
				revised.remove(id.key)
				isUndecided.Store(true)
				return nil
			}
			return err
		})
		if err != nil || !isUndecided.Load() {
			return err
		}
		if r.isSuperseded() {
			return errSuperseded
		}
		if !backoff.Sleep(ctx, peerDelay) {
			return ctx.Err()
		}
	}
}

// errSuperseded means that a later outage has to be scanned before a row can be judged.
var errSuperseded = errors.New("another outage has followed")

func (r *auditRound) isSuperseded() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.audit.outage.state == outageUnscanned
}

// reviseRow does not read a row that has no record.
func (r *auditRound) reviseRow(ctx context.Context, id rowID) error {
	revision := r.newRevision(id, auditing)
	if revision.rule == nil {
		return nil
	}
	if err := r.guards.opts.Engine.CheckKey(rowcheck.Rule{Entity: r.rule.Entity}, revision.key()); err != nil {
		return nil // No row can have this key, and nobody can open its data.
	}
	loading, cancel := context.WithTimeout(ctx, r.guards.opts.Timeout)
	defer cancel()
	stored, err := revision.load(loading)
	if stored.Data == nil {
		return err
	}
	_, err = r.settle(ctx, id, auditing)
	return err
}
