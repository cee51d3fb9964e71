package keyreuse

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/internal/base/workers"
	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/stream"
)

const (
	sweepInterval = time.Hour
	// databaseSweepInterval is longer, because each record costs the application's database a read.
	databaseSweepInterval = 24 * time.Hour
	// sweepBatch bounds the records that a sweep has in memory. Each batch searches for data anew.
	sweepBatch = 200_000
	// sweepAfterAdded is the number of new records that brings a sweep forward.
	sweepAfterAdded = 10_000
	// sweepPause is the time before the first sweep.
	sweepPause = time.Minute
	// sweepRest is how many times as long as a sweep took the node waits after it, unless it adds
	// many records.
	sweepRest = 50
)

func (l *Ledger) countAdded() {
	if added := l.added.Add(1); added == sweepAfterAdded {
		notify(l.crowded)
	}
}

func (l *Ledger) runStoreSweeps(ctx context.Context) {
	l.repeatSweep(ctx, sweepInterval, l.crowded, func() error {
		if added := l.added.Swap(0); added > 0 {
			l.rejoinLists()
		}
		return l.sweepEach(ctx, time.Now(), (*sweep).checkStore)
	})
}

func (l *Ledger) runDatabaseSweeps(ctx context.Context) {
	l.repeatSweep(ctx, databaseSweepInterval, nil, func() error { return l.sweepEach(ctx, time.Now(), (*sweep).checkDatabase) })
}

func (l *Ledger) repeatSweep(ctx context.Context, interval time.Duration, early <-chan struct{}, sweep func() error) {
	for pause := sweepPause; ; {
		select {
		case <-ctx.Done():
			return
		case <-early:
		case <-time.After(pause):
		}
		began := time.Now()
		if err := sweep(); err != nil && ctx.Err() == nil {
			l.log.Warn("the records of rows without data could not be removed", err.Error())
		}
		pause = max(interval, sweepRest*time.Since(began))
	}
}

// Sweep removes the records whose data is gone, however that has happened. It leaves those of
// patterns that this node does not follow. Any number of nodes may sweep at once.
func (l *Ledger) Sweep(ctx context.Context, now time.Time) error {
	return errors.Join(l.sweepEach(ctx, now, (*sweep).checkStore), l.sweepEach(ctx, now, (*sweep).checkDatabase))
}

func (l *Ledger) sweepEach(ctx context.Context, now time.Time, check func(*sweep, context.Context) error) error {
	var errs []error
	for kind, keeper := range l.opts.Keepers {
		s := sweep{ledger: l, keeper: keeper, now: now, patterns: l.patternsOf(kind)}
		if len(s.patterns) > 0 {
			errs = append(errs, check(&s, ctx))
		}
	}
	return errors.Join(errs...)
}

// followedPattern is a rule whose table is known.
type followedPattern struct {
	rule     *followedRule
	audience rowcheck.Audience
}

// rowOf reports false if the pattern does not match a name.
func (p followedPattern) rowOf(name string) (rowID, bool) {
	if !p.rule.Matches(name) {
		return rowID{}, false
	}
	return idOf(p.rule.Rule, p.audience, p.rule.KeyOf(name)), true
}

// patternsOf returns those of one kind of data by their scope.
func (l *Ledger) patternsOf(kind string) map[string]followedPattern {
	l.mu.Lock()
	defer l.mu.Unlock()
	patterns := map[string]followedPattern{}
	for scope, rule := range l.rules {
		if audience := l.audiences[rule.Entity]; rule.Kind == kind && audience.Key != nil {
			patterns[scope] = followedPattern{rule, audience}
		}
	}
	return patterns
}

// sweep is one pass over the records of one kind of data.
type sweep struct {
	ledger   *Ledger
	keeper   *Keeper
	now      time.Time
	patterns map[string]followedPattern
	// doomed has the logs of the records that may go, with their positions once they are loaded.
	doomed map[string]*stream.Position
}

func (s *sweep) checkStore(ctx context.Context) error {
	if !s.keeper.isSwept() {
		return nil
	}
	s.doomed = map[string]*stream.Position{}
	err := logbatch.ListerOf(s.keeper.Store)(ctx, logs.RecordPrefix, func(names []string) error {
		for _, log := range names {
			if isRecordLog(log) {
				s.doomed[log] = &stream.Position{}
			}
			if len(s.doomed) < sweepBatch {
				continue
			}
			if err := s.checkBatch(ctx); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.checkBatch(ctx)
}

// checkBatch searches for data twice. The first search saves loading most records. The second comes
// after the loading, so it finds all data that those versions guard, and only those versions are
// removed. Later data is noted, and so gets a new record.
func (s *sweep) checkBatch(ctx context.Context) error {
	defer clear(s.doomed)
	for _, step := range []func(context.Context) error{s.keepWithData, s.keepInUse, s.keepWithData} {
		if len(s.doomed) == 0 {
			return nil
		}
		if err := step(ctx); err != nil {
			return err
		}
	}
	return s.eachDoomed(ctx, removers, func(log string) error { return removeRecord(ctx, s.keeper.Store, log, s.doomed[log]) })
}

// removers lets a sweep remove records faster than the ledger adds them. Stores batch appends. A
// read takes a connection, so a sweep makes no more of those at once than the ledger does.
const removers = 8 * ledgerWorkers

// eachDoomed calls f concurrently until it fails. A revised record is no failure.
func (s *sweep) eachDoomed(ctx context.Context, atOnce int, f func(log string) error) error {
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	workers.Each(slices.Collect(maps.Keys(s.doomed)), atOnce, func(log string) {
		if ctx.Err() != nil {
			return
		}
		if err := f(log); err != nil && !errors.Is(err, stream.ErrMoved) {
			giveUp(err)
		}
	})
	return context.Cause(ctx)
}

func (s *sweep) keepWithData(ctx context.Context) error {
	return logbatch.ListerOf(s.keeper.data)(ctx, s.keeper.Prefix, func(names []string) error {
		for _, log := range names {
			if err := s.keepRecordsOf(ctx, log); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *sweep) keepRecordsOf(ctx context.Context, log string) error {
	name := strings.TrimPrefix(log, s.keeper.Prefix)
	for _, p := range s.patterns {
		id, matches := p.rowOf(name)
		if !matches {
			continue
		}
		record := id.logName()
		if s.doomed[record] == nil {
			continue
		}
		if exists, err := s.hasEntries(ctx, log); !exists || err != nil {
			return err
		}
		delete(s.doomed, record)
	}
	return nil
}

// hasEntries does not read a listed log in memory, which would delay its eviction.
func (s *sweep) hasEntries(ctx context.Context, listed string) (bool, error) {
	if _, inMemory := s.keeper.data.(*stream.Memory); inMemory {
		return true, nil
	}
	head, err := s.keeper.data.Head(ctx, listed)
	return head.First <= head.Offset, err
}

// keepInUse keeps the records of other patterns, and those of rows that a node may have verified.
// Such a node writes data without a note.
func (s *sweep) keepInUse(ctx context.Context) error {
	err := s.eachDoomed(ctx, ledgerWorkers, func(log string) error {
		stored, err := loadFrom(ctx, s.keeper.Store, log)
		if o, isOwn := s.decode(stored.Data); isOwn && (o.isDeleted() || s.now.Sub(stored.Time) > expiryMargin) {
			*s.doomed[log] = *stored.position()
		}
		return err
	})
	maps.DeleteFunc(s.doomed, func(_ string, at *stream.Position) bool { return at.Offset == 0 })
	return err
}

// decode reports false unless the data is a record of one of the sweep's patterns.
func (s *sweep) decode(data []byte) (o owner, isOwn bool) {
	err := json.Unmarshal(data, &o)
	return o, err == nil && s.patterns[o.Scope].rule != nil
}

// removeRecord appends an empty entry that expires at once, since stores forget only such logs.
func removeRecord(ctx context.Context, store stream.Store, log string, at *stream.Position) error {
	_, err := store.Append(ctx, log, []byte{}, stream.AppendOptions{Expect: at, Retain: stream.Retention{Count: 1, Age: time.Millisecond}})
	return err
}

// checkDatabase goes on after a failure, since the key of a record may no longer fit its table.
func (s *sweep) checkDatabase(ctx context.Context) (failure error) {
	if s.keeper.Database == nil {
		return nil
	}
	err := s.keeper.Database.Each(ctx, func(stored stream.Entry) {
		failure = cmp.Or(failure, s.checkInDatabase(ctx, stored))
	})
	return cmp.Or(err, failure)
}

// checkInDatabase reduces an old record to a tombstone if it has neither a row nor edits. If keys
// are never reused, it takes the record out of the database.
func (s *sweep) checkInDatabase(ctx context.Context, stored stream.Entry) error {
	o, isOwn := s.decode(stored.Data)
	if !isOwn {
		return nil
	}
	opts, p := s.ledger.opts, s.patterns[o.Scope]
	if !p.rule.NeverReused && (o.isTombstone() || s.now.Sub(stored.Time) < spareLifetime) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, opts.Timeout)
	defer cancel()
	r := &revision{Ledger: s.ledger, id: rowID{o.Scope, o.Key}, rule: p.rule, keeper: s.keeper, audience: p.audience}
	if _, found, err := opts.Engine.ReadRow(ctx, p.rule.Entity, r.key()); found != nil || err != nil {
		return err
	}
	if found, err := s.keeper.Find(ctx, r.place()); found.Exists || err != nil {
		return err
	}
	if p.rule.NeverReused {
		return s.keeper.Database.Delete(ctx, r.place(), stored.Offset)
	}
	tombstone := owner{Scope: o.Scope, Key: o.Key, Position: o.Position}
	tombstone.presumeReplaced(cmp.Or(o.DeletedAt, time.Now()))
	if err := s.keeper.Database.Save(ctx, r.place(), stored.Offset, tombstone.encode()); !errors.Is(err, stream.ErrMoved) {
		return err
	}
	return nil
}
