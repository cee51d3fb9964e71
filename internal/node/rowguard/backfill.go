package rowguard

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/live/row"
)

// Data that is older than its row guard has no records. Without one, an undo looks like a reuse,
// and a missed reuse like an undo. So it gets them once for each pattern.

// backfillRetry is the pause after a failure, since each attempt searches the store anew.
const backfillRetry = time.Minute

var errNoFeed = errors.New("the change feed is down")

// runBackfills returns when ctx ends.
func (l *ledger) runBackfills(ctx context.Context) {
	done := map[string]bool{}
	for received(ctx, l.backfillDue) {
		err := l.backfillAll(ctx, done)
		if err == nil || ctx.Err() != nil {
			continue
		}
		l.guards.log.Warn("the rows of older data could not all be recorded", err.Error())
		backoff.Sleep(ctx, backfillRetry)
		notify(l.backfillDue)
	}
}

func (l *ledger) backfillAll(ctx context.Context, done map[string]bool) error {
	l.mu.Lock()
	hasBegun := l.position != ""
	l.mu.Unlock()
	if !hasBegun { // The feed's first reset makes it due again.
		return nil
	}
	var errs []error
	for _, rule := range l.allRules() {
		keeper := l.guards.opts.Keepers[rule.kind]
		var err error
		switch {
		case done[rule.scope], rule.isFormer:
			continue
		case rule.NeverReused && !keeper.isSwept():
			continue
		case keeper.Database != nil:
			err = l.backfillDocuments(ctx, rule, keeper)
		case !keeper.isInMemory(), keeper.isSwept() && l.hasEarlyData.Load():
			err = l.backfill(ctx, rule, keeper)
		}
		done[rule.scope] = err == nil
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (l *ledger) backfill(ctx context.Context, rule *Rule, keeper *Keeper) error {
	marker := logOfRule("backfilled", rule)
	if stored, err := loadFrom(ctx, keeper.Store, marker); stored.Data != nil || err != nil {
		return err
	}
	audience, err := l.audienceOf(ctx, rule.Entity)
	if err != nil {
		return err
	}
	if err := keepLast(ctx, keeper.Store, logOfRule("keys", rule), []byte(strings.Join(audience.Key, keySeparator))); err != nil {
		return err
	}
	pattern, entry := followedPattern{rule, audience}, []byte(rule.scope)
	if keeper.isSwept() {
		record := func(ctx context.Context, id rowID) error { return l.backfillLog(ctx, id, keeper) }
		err = reviseFound(ctx, dataSearch{pattern, keeper}.searchLogs, record)
	} else {
		entry, err = l.backfillTable(ctx, pattern, keeper)
	}
	if err != nil {
		return err
	}
	l.reportBackfill(rule)
	return keepLast(ctx, keeper.Store, marker, entry)
}

func (l *ledger) reportBackfill(rule *Rule) {
	l.guards.opts.Logger.Info("the rows of older data are recorded", "kind", rule.kind, "pattern", rule.text)
}

// loadKeyColumns returns what a backfill has stored for the nodes that cannot reach the database.
func (l *ledger) loadKeyColumns(ctx context.Context, rule *Rule) ([]string, error) {
	keeper := l.guards.opts.Keepers[rule.kind]
	if keeper.Database != nil {
		return nil, nil
	}
	stored, err := loadFrom(ctx, keeper.Store, logOfRule("keys", rule))
	if stored.Data == nil {
		return nil, err
	}
	return strings.Split(string(stored.Data), keySeparator), nil
}

func (l *ledger) backfillLog(ctx context.Context, id rowID, keeper *Keeper) error {
	if l.guards.WithoutFeed() {
		return errNoFeed
	}
	if stored, err := loadFrom(ctx, keeper.Store, id.logName()); stored.Data != nil || err != nil {
		return err
	}
	_, err := l.settle(ctx, id, backfilling)
	return err
}

// backfillDocuments writes one record at a time, so that the application gets SQLite's lock in
// between. A checkpoint under a scope of its own says that it has finished.
func (l *ledger) backfillDocuments(ctx context.Context, rule *Rule, keeper *Keeper) error {
	marker := &Rule{kind: rule.kind, scope: "backfilled " + rule.scope}
	if stored, err := l.loadCheckpoint(ctx, marker); !stored.SavedAt.IsZero() || err != nil {
		return err
	}
	if _, err := l.audienceOf(ctx, rule.Entity); err != nil {
		return err
	}
	var failure error
	hasDocuments := false
	err := keeper.Database.EachKey(ctx, rule.text, func(table *row.Table, key row.Row) {
		hasDocuments = true
		if failure == nil {
			failure = l.backfillDocument(ctx, rowID{rule.scope, l.keyOfRow(table, key)})
		}
	})
	if err := cmp.Or(err, failure); err != nil || !hasDocuments {
		return err
	}
	l.reportBackfill(rule)
	return l.saveCheckpoint(ctx, marker, checkpoint{})
}

func (l *ledger) backfillDocument(ctx context.Context, id rowID) error {
	r := l.newRevision(id, backfilling)
	if r.rule == nil || r.keeper.isInMemory() && l.isRefused(ofRecords) { // Each start would repeat the work.
		return nil
	}
	if stored, err := r.load(ctx); stored.inDatabase || stored.Data != nil && l.isRefused(ofRecords) || err != nil {
		return err
	}
	_, err := l.settle(ctx, id, backfilling)
	if errors.Is(err, context.Canceled) { // An opening has taken the work over, or the node stops.
		return ctx.Err()
	}
	backoff.Sleep(ctx, minRoundInterval)
	return err
}

// isOrphaned reports whether a backfill has found data without a row. That row was presumably
// deleted before anybody kept records.
func (r *revision) isOrphaned(o *owner) bool {
	isMissing := r.read == nil && r.readErr == nil && len(r.events) == 0
	return r.mode == backfilling && r.basis != nil && isMissing && o.Columns == nil && !o.isDeleted()
}
