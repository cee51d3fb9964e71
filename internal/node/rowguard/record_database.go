package rowguard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/stream"
)

// These bound a write to SQLite, which the application may have locked.
const (
	// OpeningPatience is for a write that the opening of a document waits for. It is enough for a
	// database without a lock. After it, the write is left to the background.
	OpeningPatience = 20 * time.Millisecond
	// lockPatience is for a record that withholds nothing, since other records wait behind it.
	lockPatience = time.Second
)

// writesToSQLite reports whether the record of a row may belong in the database.
func (l *ledger) writesToSQLite(id rowID) bool {
	l.mu.Lock()
	rule := l.rules[id.scope]
	l.mu.Unlock()
	return rule != nil && l.guards.opts.Keepers[rule.kind].Database != nil && l.onSQLite()
}

// belongsInDatabase reports whether a record guards edits that can outlive their row.
func (r *revision) belongsInDatabase(o owner) bool {
	return r.keeper.Database != nil && r.onSQLite() && (o.Leftover || !o.isDeleted())
}

// essential returns a record without the changes that are not worth a write to the application's
// database. Those are in columns that the rule does not read, which SQLite also reports with the
// row's deletion. A row without a time of creation may be compared by its content, though.
func (r *revision) essential(o, before owner, stored storedRecord) *owner {
	if r.basis.needsHistory() && o.Columns.differIn(slices.Concat(r.basis.content, r.basis.Columns), before.Columns) {
		return &o
	}
	if stored.inDatabase && before.Columns != nil && o.Columns.agreeOn(r.audience.Columns, before.Columns) {
		o.Columns = before.Columns
	}
	return &o
}

// saveInDatabase falls back on the store for a record that withholds nothing. It is moved when a
// lock has ended, or after another failure with its next use.
func (r *revision) saveInDatabase(ctx context.Context, old storedRecord, o owner) error {
	isRequired := o.Leftover || r.isCleaned || r.mode == adopting
	patience := lockPatience
	switch {
	case r.mode == opening && !r.isCleaned:
		patience = OpeningPatience
	case isRequired:
		patience = r.guards.opts.Timeout
	}
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var offset uint64
	if old.inDatabase {
		offset = old.Offset
	}
	err := r.keeper.Database.Save(limited, r.place(), offset, o.encode())
	if err != nil && limited.Err() != nil {
		return r.postpone(ctx, old, o, err)
	}
	switch {
	case err == nil && !old.inDatabase && old.Data != nil:
		_ = removeRecord(ctx, r.keeper.Store, r.id.logName(), old.position()) // It also expires.
		return nil
	case err == nil, isRequired, errors.Is(err, stream.ErrMoved):
		return err
	case old.inDatabase:
		return fmt.Errorf("%w: %w", errUnsaved, err)
	}
	r.guards.log.Warn("the record of a document's row could not be written to the database", err.Error())
	return r.saveInStore(ctx, old.position(), o)
}

// postpone has the background repeat a write that has timed out. A first record waits in the store.
func (r *revision) postpone(ctx context.Context, old storedRecord, o owner, cause error) error {
	r.mu.Lock()
	r.backlogLocked(r.id).notes++
	r.mu.Unlock()
	r.signal()
	if !old.inDatabase && !o.Leftover && r.mode != adopting {
		if err := r.saveInStore(ctx, old.position(), o); err != nil || r.mode == opening {
			return err
		}
	}
	return fmt.Errorf("%w: %w", errUnsaved, cmp.Or(ctx.Err(), cause))
}

func (r *revision) moveToStore(ctx context.Context, offset uint64, o owner) error {
	if err := r.saveInStore(ctx, nil, o); err != nil {
		return err
	}
	return r.keeper.Database.Delete(ctx, r.place(), offset)
}

func (r *revision) keepsGenerationApart() bool { return r.keeper.Database != nil && !r.onSQLite() }

// loadGeneration returns a record with only the ForeignUntil that PostgreSQL has, if any.
func (r *revision) loadGeneration(ctx context.Context) (o owner, offset uint64, err error) {
	if !r.keepsGenerationApart() {
		return o, 0, nil
	}
	entry, err := r.keeper.Database.Load(ctx, r.place())
	if entry.Data != nil {
		err = json.Unmarshal(entry.Data, &o)
	}
	return o, entry.Offset, err
}

// keepGeneration only warns of a failure, because the role may lack the right to create the table.
// Each opening of the document tries again.
func (r *revision) keepGeneration(ctx context.Context, foreignUntil time.Time) {
	if !r.keepsGenerationApart() {
		return
	}
	kept, offset, err := r.loadGeneration(ctx)
	if err == nil && (foreignUntil.IsZero() || foreignUntil.After(kept.ForeignUntil)) {
		kept.ForeignUntil = foreignUntil
		r.label(&kept)
		err = r.keeper.Database.Save(ctx, r.place(), offset, kept.encode())
	}
	if err != nil && !errors.Is(err, stream.ErrMoved) {
		r.guards.log.Warn("a reused key could not be noted in the database, so devices may miss it after a restart", err.Error())
	}
}
