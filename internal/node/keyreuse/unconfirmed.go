package keyreuse

import (
	"context"
	"errors"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/sqlitelog"
)

// This file judges a row that was read while the feed is down or behind. The deletion of an earlier
// row with its key may still be on its way, so its data waits if anything shows one.

var errUnconfirmedRow = errors.New("only the change feed can tell whether the row was moved or replaced")

// judgeUnconfirmed returns nil if the row that was read may have the data of its key.
func (r *revision) judgeUnconfirmed(ctx context.Context, o owner) error {
	read := *r.unconfirmed
	switch {
	case r.isNeverReused:
		return nil
	case !o.UnprovenAt.IsZero() && !o.Members.explain(read.members), read.created.isLaterThan(o.Created):
		return errUnconfirmedRow
	case r.onSQLite():
		return r.searchLogForDeletion(ctx)
	}
	return nil
}

// searchLogForDeletion reads the part of SQLite's log that the feed has not delivered.
func (r *revision) searchLogForDeletion(ctx context.Context) error {
	opts := r.opts
	table, err := opts.Database.Table(ctx, r.audience.Table)
	if err != nil {
		return err
	}
	key, err := opts.Engine.KeyValues(ctx, r.rule.Entity, r.key())
	if err != nil {
		return err
	}
	var deletion int64
	err = opts.Database.Read(ctx, func(s feed.Snapshot) (err error) {
		deletion, err = sqlitelog.LastDeletion(ctx, s, table, key, r.upTo)
		return err
	})
	if deletion > 0 {
		return errUnconfirmedRow
	}
	return err
}
