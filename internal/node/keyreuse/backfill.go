package keyreuse

import (
	"context"
	"encoding/json"
	"errors"
	"path"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/stream"
)

// Data that is older than its row guard has no records. Without one, an undo looks like a reuse,
// and a missed reuse like an undo. So it gets them once for each pattern, and again when its table
// gains a time of creation.

// backfillRetry is the pause after a failure, since each attempt searches the store anew.
const backfillRetry = time.Minute

var errNoFeed = errors.New("the change feed is down")

// runBackfills returns when ctx ends.
func (l *Ledger) runBackfills(ctx context.Context) {
	for received(ctx, l.backfillDue) {
		err := l.backfillAll(ctx)
		if err == nil || ctx.Err() != nil {
			continue
		}
		l.log.Warn("the rows of older data could not all be recorded", err.Error())
		backoff.Sleep(ctx, backfillRetry)
		notify(l.backfillDue)
	}
}

func (l *Ledger) backfillAll(ctx context.Context) error {
	l.mu.Lock()
	hasBegun := l.position != ""
	l.mu.Unlock()
	if !hasBegun { // The feed's first reset makes it due again.
		return nil
	}
	var errs []error
	for _, rule := range l.allRules() {
		keeper := l.opts.Keepers[rule.Kind]
		if !rule.isFormer && keeper.isSwept() && !keeper.isInMemory() {
			errs = append(errs, l.backfill(ctx, rule, keeper))
		}
	}
	return errors.Join(errs...)
}

func (l *Ledger) backfill(ctx context.Context, rule *followedRule, keeper *Keeper) error {
	b, err := l.basisOf(ctx, rule)
	if err != nil {
		return err
	}
	isDated := b != nil && b.isDated
	marker := logs.RecordPrefix + "backfilled/" + path.Base(rowID{scope: rule.Scope}.logName())
	if isDated {
		marker += "-dated"
	}
	if stored, err := loadFrom(ctx, keeper.Store, marker); stored.Data != nil || err != nil {
		return err
	}
	audience, err := l.audienceOf(ctx, rule.Entity)
	if err != nil {
		return err
	}
	record := func(ctx context.Context, id rowID) error { return l.backfillLog(ctx, id, keeper, isDated) }
	if err := reviseFound(ctx, dataSearch{followedPattern{rule, audience}, keeper}.searchLogs, record); err != nil {
		return err
	}
	l.opts.Logger.Info("the rows of older data are recorded", "kind", rule.Kind, "pattern", rule.Pattern)
	_, err = keeper.Store.Append(ctx, marker, []byte(rule.Scope), stream.AppendOptions{Retain: stream.Retention{Count: 1}, Lasting: true})
	return err
}

func (l *Ledger) backfillLog(ctx context.Context, id rowID, keeper *Keeper, isDated bool) error {
	if l.guards.WithoutFeed() {
		return errNoFeed
	}
	stored, err := loadFrom(ctx, keeper.Store, id.logName())
	var o owner
	isRecorded := json.Unmarshal(stored.Data, &o) == nil && (!isDated || o.Created != creation{})
	if isRecorded || err != nil {
		return err
	}
	_, err = l.settle(ctx, id, backfilling)
	return err
}
