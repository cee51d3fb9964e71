package rowguard

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/internal/db/sqlitelog"
	"github.com/tidewire/tidewire/live/feed"
)

// This file judges a row that was read while the feed is down or behind. The deletion of an earlier
// row with its key may still be on its way, so in doubt its data waits for the feed.

var errUnconfirmedRow = errors.New("only the change feed can tell whether the row was moved or replaced")

// doubtfulDataError is errUnconfirmedRow for only the data that began before some time.
type doubtfulDataError struct{ before time.Time }

func (doubtfulDataError) Error() string { return errUnconfirmedRow.Error() }

// sighting is a row as it was seen once.
type sighting struct {
	Columns digests  `json:"columns"`
	Created creation `json:"created,omitzero"`
}

// explains reports whether a later read shows the same row, or one with the same audience.
func (s sighting) explains(read rowEvent, audience rowcheck.Audience) bool {
	columns := audience.Columns
	hasSameCreation := s.Created != (creation{}) && s.Created == read.created
	if !hasSameCreation && (audience.Partial || len(audience.Related) > 0) {
		// A migration may have added or removed columns since.
		columns = slices.DeleteFunc(slices.Collect(maps.Keys(read.columns)), func(name string) bool { return s.Columns[name] == "" })
	}
	return s.Columns.agreeOn(columns, read.columns)
}

// judgeUnconfirmed returns nil if the row that was read may have the data of its key.
func (r *revision) judgeUnconfirmed(ctx context.Context, o owner) error {
	read := *r.unconfirmed
	if r.isNeverReused {
		return nil
	}
	if err := r.compareUnconfirmed(ctx, o); err != nil {
		return err
	}
	switch {
	case o.mayBeReplacedBy(read, r.audience):
		return errUnconfirmedRow
	case r.onSQLite():
		return r.searchLogForDeletion(ctx)
	case r.keeper.Database != nil:
		return nil // On PostgreSQL, no edit outlives its row.
	case r.upTo == "":
		return nil // A feed that has yet to begin will deliver nothing about the past.
	}
	seen := o.FirstSeen
	if o.Columns != nil {
		seen = &sighting{o.Columns, o.Created}
	}
	if seen != nil && !seen.explains(read, r.audience) {
		return errUnconfirmedRow
	}
	if o.Columns != nil || r.rule.isFormer {
		return nil
	}
	// The row was looked at for all data that was written since the node's start.
	before := r.guards.started
	if created := time.UnixMilli(read.created.Millis).Add(-clockSlack); read.created.Column != "" && created.Before(before) {
		before = created
	}
	return doubtfulDataError{before}
}

// searchLogForDeletion reads the part of SQLite's log that the feed has not delivered.
func (r *revision) searchLogForDeletion(ctx context.Context) error {
	opts := r.guards.opts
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

// keepUnconfirmed puts a read in a record that has nothing better.
func (r *revision) keepUnconfirmed(o *owner, isNew bool) {
	read := r.unconfirmed
	isUnseen := o.lastSighting().Columns == nil
	if isUnseen {
		o.FirstSeen = &sighting{read.columns, read.created}
		r.noteCreation(o, read.created, r.began)
	}
	// The feed may have delivered the row's insert, which has no members.
	lacksMembers := r.mode == firstWriting && !o.isDeleted() && o.Members.Source == ""
	if (isUnseen || lacksMembers) && o.UnreadAt.IsZero() {
		o.Members = o.Members.followedBy(read.members)
		o.Moment = read.moment
	}
	// An older record may be of a row whose twin has since taken the key.
	if isNew && o.UnreadAt.IsZero() {
		o.noteTwins(*read)
	}
}
