package keyreuse

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/stream"
)

// drainOverflows moves deletions from overflows to records, until ctx ends. The overflows of a
// store that cannot be searched stay.
func (l *Ledger) drainOverflows(ctx context.Context) {
	for received(ctx, l.overflowed) {
		began := time.Now()
		for _, rule := range l.allRules() {
			if err := l.drainOldest(ctx, rule); err != nil && ctx.Err() == nil {
				l.log.Warn("the deletions of rows that guard retained data could not be stored", err.Error())
			}
		}
		backoff.Sleep(ctx, max(ledgerRetry, time.Since(began)))
	}
}

func (l *Ledger) drainOldest(ctx context.Context, rule *followedRule) error {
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
	l.mu.Lock()
	defer l.mu.Unlock()
	l.overflows[rule.Scope] = slices.DeleteFunc(l.overflows[rule.Scope], func(f *overflow) bool { return f == d.deleted })
	return nil
}

// drain searches for the rows of a sealed overflow that have data, and revises their records.
type drain struct {
	dataSearch
	ledger  *Ledger
	deleted *overflow
}

// newDrain seals the oldest overflow of a rule. It returns nil if none can be drained.
func (l *Ledger) newDrain(rule *followedRule) *drain {
	l.mu.Lock()
	defer l.mu.Unlock()
	all, audience, keeper := l.overflows[rule.Scope], l.audiences[rule.Entity], l.opts.Keepers[rule.Kind]
	canSearch := keeper.Database != nil || keeper.isSwept()
	if len(all) == 0 || len(l.gaps[rule.Scope]) > 0 || audience.Key == nil || !canSearch {
		return nil
	}
	all[0].isSealed = true
	return &drain{dataSearch{followedPattern{rule, audience}, keeper}, l, all[0]}
}

func (d *drain) run(ctx context.Context) error {
	search := d.searchLogs
	if d.keeper.Database != nil {
		search = d.searchDocuments
	}
	return reviseFound(ctx, search, func(ctx context.Context, id rowID) error {
		if !d.deleted.has(id.logName()) {
			return nil
		}
		_, err := d.ledger.settle(ctx, id, draining)
		return err
	})
}

// reviseFound revises a few rows of a search at a time, until either fails.
func reviseFound(ctx context.Context, search func(context.Context, func(rowID)) error, revise func(context.Context, rowID) error) error {
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(1 + ledgerWorkers)
	visit := func(id rowID) {
		if ctx.Err() == nil {
			work.Go(func() error { return revise(ctx, id) })
		}
	}
	work.Go(func() error { return search(ctx, visit) })
	return work.Wait()
}

// dataSearch finds the rows of a pattern that have data.
type dataSearch struct {
	followedPattern
	keeper *Keeper
}

func (d dataSearch) searchLogs(ctx context.Context, visit func(rowID)) error {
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
	err := d.keeper.Database.EachKey(ctx, d.rule.Pattern, func(table *row.Table, key row.Row) {
		visit(rowID{d.rule.Scope, d.ledger.keyOfRow(table, key)})
	})
	if err != nil {
		return err
	}
	visitRecord := func(record stream.Entry) {
		var o owner
		err := json.Unmarshal(record.Data, &o)
		// A truncation has every key, so it would also take those of other tables.
		if err == nil && !o.isTombstone() && (o.Scope == d.rule.Scope || !d.deleted.isTruncation()) {
			visit(rowID{d.rule.Scope, o.Key})
		}
	}
	if err := d.keeper.Database.Each(ctx, visitRecord); err != nil {
		return err
	}
	return d.keeper.eachListedRecord(ctx, d.deleted.has, visitRecord)
}
