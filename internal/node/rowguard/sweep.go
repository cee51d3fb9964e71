package rowguard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/internal/logs"
	"github.com/tidewire/tidewire/internal/workers"
	"github.com/tidewire/tidewire/stream"
)

const (
	sweepInterval = time.Hour
	// sweepAfterAdded is the number of new records that brings a sweep forward.
	sweepAfterAdded = 10_000
	// sweepPause is the time before the first sweep, and the least between two.
	sweepPause = time.Minute
	// sweepRest is how many times as long as a sweep took the node waits after it, unless it adds
	// many records.
	sweepRest = 50
)

func (g *Guards) runSweeps(ctx context.Context) {
	var due time.Time
	for backoff.Sleep(ctx, sweepPause) {
		began := time.Now()
		if began.Before(due) && g.ledger.added.Load() < sweepAfterAdded {
			continue
		}
		g.ledger.added.Store(0)
		if err := g.Sweep(ctx, began); err != nil && ctx.Err() == nil {
			g.log.Warn("the records of rows without data could not be removed", err.Error())
		}
		due = began.Add(max(sweepInterval, sweepRest*time.Since(began)))
	}
}

// Sweep removes the records whose data is gone, however that has happened. It leaves those of
// patterns that this node does not have. Any number of nodes may sweep at once.
func (g *Guards) Sweep(ctx context.Context, now time.Time) error {
	var errs []error
	for kind, keeper := range g.opts.Keepers {
		s := sweep{ledger: g.ledger, keeper: keeper, now: now, patterns: g.ledger.patternsOf(kind)}
		switch {
		case len(s.patterns) == 0:
		case keeper.Database != nil:
			errs = append(errs, s.checkDatabase(ctx))
		case keeper.isSwept():
			errs = append(errs, s.checkStore(ctx))
		}
	}
	return errors.Join(errs...)
}

// followedPattern is a rule whose table is known.
type followedPattern struct {
	rule     *Rule
	audience rowcheck.Audience
}

// patternsOf returns those of one kind of data by their scope.
func (l *ledger) patternsOf(kind string) map[string]followedPattern {
	l.mu.Lock()
	defer l.mu.Unlock()
	patterns := map[string]followedPattern{}
	for scope, rule := range l.rules {
		if audience := l.audiences[rule.Entity]; rule.kind == kind && audience.Key != nil {
			patterns[scope] = followedPattern{rule, audience}
		}
	}
	return patterns
}

// sweep is one pass over the records of one kind of data.
type sweep struct {
	ledger   *ledger
	keeper   *Keeper
	now      time.Time
	patterns map[string]followedPattern
	// doomed has the logs of the records that may go, with their positions once they are loaded.
	doomed map[string]*stream.Position
}

// checkStore searches for data twice. The first search saves loading most records. The second comes
// after the loading, so it finds all data that those versions guard, and only those versions are
// removed. Later data is noted, and so gets a new record.
func (s *sweep) checkStore(ctx context.Context) error {
	s.doomed = map[string]*stream.Position{}
	for _, step := range []func(context.Context) error{s.listRecords, s.keepWithData, s.keepInUse, s.keepWithData} {
		if err := step(ctx); err != nil || len(s.doomed) == 0 {
			return err
		}
	}
	return s.eachDoomed(ctx, func(log string) error { return removeRecord(ctx, s.keeper.Store, log, s.doomed[log]) })
}

// sweepWorkers lets a sweep remove records faster than the ledger adds them.
const sweepWorkers = 8 * ledgerWorkers

// eachDoomed calls f concurrently until it fails. A revised record is no failure.
func (s *sweep) eachDoomed(ctx context.Context, f func(log string) error) error {
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	workers.Each(slices.Collect(maps.Keys(s.doomed)), sweepWorkers, func(log string) {
		if ctx.Err() != nil {
			return
		}
		if err := f(log); err != nil && !errors.Is(err, stream.ErrMoved) {
			giveUp(err)
		}
	})
	return context.Cause(ctx)
}

func (s *sweep) listRecords(ctx context.Context) error {
	return logbatch.ListerOf(s.keeper.Store)(ctx, logs.RecordPrefix, func(names []string) error {
		for _, log := range names {
			s.doomed[log] = &stream.Position{}
		}
		return nil
	})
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
		if _, _, matches := p.rule.pattern.Match(name); !matches {
			continue
		}
		record := idOf(p.rule, p.audience, p.rule.KeyOf(name)).logName()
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
	err := s.eachDoomed(ctx, func(log string) error {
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
	err := s.keeper.Database.Each(ctx, func(stored stream.Entry) {
		failure = cmp.Or(failure, s.checkInDatabase(ctx, stored))
	})
	return cmp.Or(err, failure)
}

// checkInDatabase takes a record out of the database if it has neither a row nor edits.
func (s *sweep) checkInDatabase(ctx context.Context, stored stream.Entry) error {
	o, isOwn := s.decode(stored.Data)
	if !isOwn {
		return nil
	}
	opts, p := s.ledger.guards.opts, s.patterns[o.Scope]
	ctx, cancel := context.WithTimeout(ctx, opts.Timeout)
	defer cancel()
	r := &revision{ledger: s.ledger, id: rowID{o.Scope, o.Key}, rule: p.rule, keeper: s.keeper, audience: p.audience}
	if _, found, err := opts.Engine.ReadRow(ctx, p.rule.Entity, r.key()); found != nil || err != nil {
		return err
	}
	if found, err := s.keeper.Find(ctx, r.place()); found.Exists || err != nil {
		return err
	}
	if r.keepsGenerationApart() {
		return s.keeper.Database.Delete(ctx, r.place(), stored.Offset)
	}
	o.Leftover = false
	return r.moveToStore(ctx, stored.Offset, o)
}
