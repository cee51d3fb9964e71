package rowguard

import (
	"cmp"
	"context"
	"encoding/json"
	"path"

	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/internal/logs"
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
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	load := func(log string) {
		if folder, _ := path.Split(log); folder != logs.RecordPrefix || ctx.Err() != nil {
			return
		}
		stored, err := loadFrom(ctx, r.keeper.Store, log)
		if err != nil {
			giveUp(err)
		}
		visit(stored.Entry)
	}
	var err error
	if list := logbatch.ListerOf(r.keeper.Store); list != nil {
		err = list(ctx, logs.RecordPrefix, func(names []string) error {
			for _, log := range names {
				load(log)
			}
			return ctx.Err()
		})
	} else {
		err = r.searchTable(ctx, r.rule, r.basis.Table, func(id rowID) { load(id.logName()) })
	}
	return cmp.Or(context.Cause(ctx), err)
}
