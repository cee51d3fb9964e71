package rowguard

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/internal/logs"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/stream"
)

// drainOverflows moves deletions from overflows to records, until ctx ends. The overflows of a
// store that cannot be searched stay.
func (l *ledger) drainOverflows(ctx context.Context) {
	for received(ctx, l.overflowed) {
		began := time.Now()
		for _, rule := range l.allRules() {
			if err := l.drainOldest(ctx, rule); err != nil && ctx.Err() == nil {
				l.guards.log.Warn("the deletions of rows that guard retained data could not be stored", err.Error())
				l.writeJournal(ctx, rule, false)
			}
		}
		backoff.Sleep(ctx, max(ledgerRetry, time.Since(began)))
	}
}

func (l *ledger) drainOldest(ctx context.Context, rule *Rule) error {
	d := l.newDrain(rule)
	if d == nil {
		return nil
	}
	defer notify(l.overflowed)
	for range 2 { // A lister can leave a name out.
		if err := d.run(ctx); err != nil {
			return err
		}
	}
	// A row that the search has found may be a new one, whose insert must still meet the overflow.
	if d.deleted.extent == missingRows {
		if err := l.awaitFeed(ctx); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.overflows[rule.scope] = slices.DeleteFunc(l.overflows[rule.scope], func(f *overflow) bool { return f == d.deleted })
	l.signal() // Its page of the journal can go.
	return nil
}

// awaitFeed returns when the feed itself has delivered all earlier commits.
func (l *ledger) awaitFeed(ctx context.Context) error {
	g := l.guards
	for {
		hadFeed := !g.WithoutFeed()
		if err := g.Wait(ctx, g.Ticket()); err != nil || hadFeed && !g.WithoutFeed() {
			return err
		}
		if !backoff.Sleep(ctx, ledgerRetry) {
			return ctx.Err()
		}
	}
}

// drain searches for the rows of a sealed overflow that have data, and revises their records.
type drain struct {
	followedPattern
	ledger  *ledger
	keeper  *Keeper
	deleted *overflow
	// survivors has keys whose rows a read has found. It is owned by the search.
	survivors map[string]bool
}

const maxSurvivors = 100_000

// newDrain seals the oldest overflow of a rule. It returns nil if none can be drained.
func (l *ledger) newDrain(rule *Rule) *drain {
	l.mu.Lock()
	defer l.mu.Unlock()
	all, audience, keeper := l.overflows[rule.scope], l.audiences[rule.Entity], l.guards.opts.Keepers[rule.kind]
	canSearch := keeper.Database != nil || keeper.isSwept()
	if len(all) == 0 || len(l.gaps[rule.scope]) > 0 || audience.Key == nil || !canSearch {
		return nil
	}
	all[0].isSealed = true
	return &drain{followedPattern{rule, audience}, l, keeper, all[0], map[string]bool{}}
}

func (d *drain) run(ctx context.Context) error {
	search := d.searchLogs
	if d.keeper.Database != nil {
		search = d.searchDocuments
	}
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(1 + ledgerWorkers)
	revise := func(id rowID) {
		if ctx.Err() != nil || !d.deleted.mayHave(id.logName()) || d.hasSurvived(ctx, id) {
			return
		}
		work.Go(func() error {
			_, err := d.ledger.settle(ctx, id, draining)
			return err
		})
	}
	work.Go(func() error { return search(ctx, revise) })
	return work.Wait()
}

// hasSurvived saves the revision of a row that is only suspected, since most such rows are still
// there. The search reads one at a time, so that it takes only one of the database's connections.
func (d *drain) hasSurvived(ctx context.Context, id rowID) bool {
	if d.deleted.extent != missingRows {
		return false
	}
	if d.survivors[id.key] {
		return true
	}
	opts := d.ledger.guards.opts
	ctx, cancel := context.WithTimeout(ctx, opts.Timeout)
	defer cancel()
	// After a failure, the revision reads the row again.
	_, found, _ := opts.Engine.ReadRow(ctx, d.rule.Entity, id.columns(d.audience))
	if found != nil && len(d.survivors) < maxSurvivors {
		d.survivors[id.key] = true
	}
	return found != nil
}

func (d *drain) searchLogs(ctx context.Context, visit func(rowID)) error {
	return logbatch.ListerOf(d.keeper.data)(ctx, d.keeper.Prefix, func(names []string) error {
		for _, log := range names {
			if id, matches := d.rowOf(strings.TrimPrefix(log, d.keeper.Prefix)); matches {
				visit(id)
			}
		}
		return ctx.Err()
	})
}

// searchDocuments visits the rows with edits, and those with a record, which may have copies on
// devices.
func (d *drain) searchDocuments(ctx context.Context, visit func(rowID)) error {
	err := d.keeper.Database.EachKey(ctx, d.rule.text, func(table *row.Table, key row.Row) {
		visit(rowID{d.rule.scope, d.ledger.keyOfRow(table, key)})
	})
	if err != nil {
		return err
	}
	visitRecord := func(record stream.Entry) {
		var o owner
		if err := json.Unmarshal(record.Data, &o); err == nil {
			visit(rowID{d.rule.scope, o.Key})
		}
	}
	list := logbatch.ListerOf(d.keeper.Store)
	if err := d.keeper.Database.Each(ctx, visitRecord); err != nil || list == nil {
		return err
	}
	return list(ctx, logs.RecordPrefix, func(names []string) error {
		for _, log := range names {
			if !d.deleted.mayHave(log) {
				continue
			}
			stored, err := loadFrom(ctx, d.keeper.Store, log)
			if err != nil {
				return err
			}
			visitRecord(stored.Entry)
		}
		return ctx.Err()
	})
}
