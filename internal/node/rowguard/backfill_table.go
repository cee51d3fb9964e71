package rowguard

import (
	"context"
	"encoding/json"
	"time"

	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// A store that cannot list its logs is backfilled from the keys of the table. That does not find
// the data of rows that were deleted before, so rows that get a record later are marked as
// [owner.IsLate], and are refused the data from before the backfill.

const keyPage = 1000

// tableBackfill is the entry that says that such a backfill has finished.
type tableBackfill struct {
	// Began is when its node got the rule, and BeganInStore is that time by the store's clock.
	Began        time.Time `json:"began"`
	BeganInStore time.Time `json:"beganInStore"`
}

// searchTable visits all rows of a rule.
func (l *ledger) searchTable(ctx context.Context, rule *Rule, table *row.Table, visit func(rowID)) error {
	projected, _ := rowscan.Project(table, table.Key)
	var after row.Row
	for {
		var page []row.Row
		err := l.readInTime(ctx, func(ctx context.Context, s feed.Snapshot) (err error) {
			page, err = rowscan.KeysAfter(ctx, s, table, after, keyPage)
			return err
		})
		if err != nil || len(page) == 0 {
			return err
		}
		for _, key := range page {
			visit(rowID{rule.scope, l.keyOfRow(projected, key)})
			after = key
		}
	}
}

func (l *ledger) readInTime(ctx context.Context, f func(context.Context, feed.Snapshot) error) error {
	ctx, cancel := context.WithTimeout(ctx, l.guards.opts.Timeout)
	defer cancel()
	return l.guards.opts.Database.Read(lanes.Repeatable(ctx), func(s feed.Snapshot) error { return f(ctx, s) })
}

// backfillTable returns the entry for its marker.
func (l *ledger) backfillTable(ctx context.Context, p followedPattern, keeper *Keeper) ([]byte, error) {
	table, err := l.guards.opts.Database.Table(ctx, p.audience.Table)
	if err != nil {
		return nil, err
	}
	search := func(ctx context.Context, visit func(rowID)) error { return l.searchTable(ctx, p.rule, table, visit) }
	err = reviseFound(ctx, search, func(ctx context.Context, id rowID) error {
		r := &revision{id: id, rule: p.rule, audience: p.audience}
		if hasData, err := keeper.mayHaveData(ctx, r.place()); !hasData || err != nil {
			return err
		}
		return l.backfillLog(ctx, id, keeper)
	})
	if err != nil {
		return nil, err
	}
	clock, err := keeper.readClock(ctx)
	if err != nil {
		return nil, err
	}
	began := l.followedSince(p.rule)
	return json.Marshal(tableBackfill{began, clock.convert(began)})
}

// orphanedUntil returns the store's time before which late rows have no data. It is zero unless a
// backfill from the table has finished, and again when its records may have expired.
func (l *ledger) orphanedUntil(ctx context.Context, rule *Rule) (time.Time, error) {
	keeper := l.guards.opts.Keepers[rule.kind]
	if keeper.Database != nil || keeper.isSwept() || rule.NeverReused {
		return time.Time{}, nil
	}
	l.mu.Lock()
	done, isKnown := l.tableBackfills[rule.scope]
	l.mu.Unlock()
	if !isKnown {
		stored, err := loadFrom(ctx, keeper.Store, logOfRule("backfilled", rule))
		if stored.Data == nil {
			return time.Time{}, err
		}
		_ = json.Unmarshal(stored.Data, &done) // A search of the store leaves another entry, and no orphans.
		l.mu.Lock()
		l.tableBackfills[rule.scope] = done
		l.mu.Unlock()
	}
	if rule.lifetime > 0 && time.Since(done.Began) > rule.lifetime+expiryMargin {
		return time.Time{}, nil
	}
	return done.BeganInStore, nil
}

// newOwner returns the record of a row that has had none.
func (r *revision) newOwner(ctx context.Context) (owner, error) {
	until, err := r.orphanedUntil(ctx, r.rule)
	return owner{BeganAt: time.Now(), IsLate: !until.IsZero(), Lifetime: r.rule.lifetime}, err
}

// checkOrphaned denies data that had no row at the time of the backfill.
func (h *Hold) checkOrphaned(ctx context.Context, id rowID, name string) error {
	g, rule := h.guards, h.key.rule
	ctx, cancel := context.WithTimeout(ctx, g.opts.Timeout)
	defer cancel()
	until, err := g.ledger.orphanedUntil(ctx, rule)
	if err != nil {
		return errRecord(err)
	}
	if until.IsZero() {
		return nil
	}
	r := &revision{ledger: g.ledger, id: id, keeper: g.opts.Keepers[rule.kind]}
	found, err := r.keeper.Find(ctx, Place{Pattern: rule.text, Name: name, Key: &h.key})
	if err != nil {
		return errRecord(err)
	}
	if !found.Exists || found.Since.After(until) {
		return nil
	}
	stored, o, err := r.loadOwner(ctx)
	if err != nil {
		return errRecord(err)
	}
	if o.IsLate || stored.Data == nil {
		return g.withhold(rule, name, owner{Presumed: allArePresumed})
	}
	return nil
}
