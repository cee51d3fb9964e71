package rowguard

import (
	"context"
	"errors"
	"path"
	"time"

	"github.com/tidewire/tidewire/internal/backoff"
	"github.com/tidewire/tidewire/internal/logs"
	"github.com/tidewire/tidewire/stream"
)

// Objects and streams that are older than their row guard have no records. Without one, an undo
// looks like a reuse, and a missed reuse like an undo. So they get theirs once for each pattern.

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
		l.guards.log.Warn("the rows of older objects and streams could not all be recorded", err.Error())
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
		if done[rule.scope] || rule.isFormer || !keeper.isSwept() || keeper.isInMemory() {
			continue
		}
		err := l.backfill(ctx, rule, keeper)
		done[rule.scope] = err == nil
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (l *ledger) backfill(ctx context.Context, rule *Rule, keeper *Keeper) error {
	marker := logs.RecordPrefix + "backfilled/" + path.Base(rowID{scope: rule.scope}.logName())
	if stored, err := loadFrom(ctx, keeper.Store, marker); stored.Data != nil || err != nil {
		return err
	}
	audience, err := l.audienceOf(ctx, rule.Entity)
	if err != nil {
		return err
	}
	search := dataSearch{followedPattern{rule, audience}, keeper}
	err = reviseFound(ctx, search.searchLogs, func(ctx context.Context, id rowID) error {
		if l.guards.WithoutFeed() {
			return errNoFeed
		}
		stored, err := loadFrom(ctx, keeper.Store, id.logName())
		if stored.Data != nil || errors.Is(err, stream.ErrMoved) {
			return nil
		}
		_, err = l.settle(ctx, id, draining)
		return err
	})
	if err != nil {
		return err
	}
	_, err = keeper.Store.Append(ctx, marker, []byte(rule.scope), stream.AppendOptions{Retain: stream.Retention{Count: 1}, Lasting: true})
	return err
}
