package rowguard

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/stream"
)

// searchRecords visits the documents with a record. One without edits may still have copies on
// devices. A record of an unknown scope may be from before an edit of the pattern.
func (r *auditRound) searchRecords(ctx context.Context, visit func(rowID)) error {
	patterns := r.patternsOf(r.rule.kind)
	visitRecord := func(record stream.Entry) {
		var o owner
		err := json.Unmarshal(record.Data, &o)
		known := patterns[o.Scope].rule
		if err == nil && o.Key != "" && !o.isTombstone() && !o.isDeleted() && (known == nil || known.Entity == r.rule.Entity) {
			visit(rowID{r.rule.scope, o.Key})
		}
	}
	if err := r.keeper.Database.Each(ctx, visitRecord); err != nil {
		return err
	}
	// A database that has taken a checkpoint takes the records too.
	if r.onSQLite() || !r.last.SavedAt.IsZero() && !r.last.isInStore {
		return nil
	}
	return r.eachInStore(ctx, visitRecord)
}

func (r *auditRound) eachInStore(ctx context.Context, visit func(stream.Entry)) error {
	if logbatch.ListerOf(r.keeper.Store) != nil {
		return r.keeper.eachListedRecord(ctx, isRecordLog, visit)
	}
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	err := r.searchTable(ctx, r.rule, r.basis.Table, func(id rowID) {
		if ctx.Err() != nil {
			return
		}
		stored, err := loadFrom(ctx, r.keeper.Store, id.logName())
		if err != nil {
			giveUp(err)
		}
		visit(stored.Entry)
	})
	return cmp.Or(context.Cause(ctx), err)
}

// searchRecordsOf visits those of some keys that have a record. Most rows of a bulk update have
// none, so they share their statements.
func (r *auditRound) searchRecordsOf(ctx context.Context, keys map[string]bool, visit func(rowID)) error {
	audience, err := r.audienceOf(ctx, r.rule.Entity)
	if err != nil {
		return err
	}
	var rows []rowID
	var places []Place
	for key := range keys {
		one := revision{id: rowID{r.rule.scope, key}, rule: r.rule, audience: audience}
		if r.guards.opts.Engine.CheckKey(rowcheck.Rule{Entity: r.rule.Entity}, one.key()) == nil {
			rows = append(rows, one.id)
			places = append(places, one.place())
		}
		if len(rows) == prefetchBatch {
			if err := r.visitRecorded(ctx, rows, places, visit); err != nil {
				return err
			}
			rows, places = nil, nil
		}
	}
	return r.visitRecorded(ctx, rows, places, visit)
}

func (r *auditRound) visitRecorded(ctx context.Context, rows []rowID, places []Place, visit func(rowID)) error {
	if len(rows) == 0 {
		return nil
	}
	entries, err := r.keeper.Database.Load(ctx, places...)
	if err != nil {
		return err
	}
	for i, id := range rows {
		stored := storedRecord{Entry: entries[i]}
		if stored.Data == nil {
			if stored, err = loadFrom(ctx, r.keeper.Store, id.logName()); err != nil {
				return err
			}
		}
		if stored.Data != nil {
			visit(id)
		}
	}
	return nil
}
