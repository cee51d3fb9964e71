package keyreuse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidewire/tidewire/internal/node/keyreuse/owntable"
	"github.com/tidewire/tidewire/stream"
)

// These bound a write to the database, which the application may have locked.
const (
	// OpeningPatience is for a write that the opening of a document waits for. It is enough for a
	// database without a lock. After it, the write is left to the background.
	OpeningPatience = 20 * time.Millisecond
	// lockPatience is for a record that withholds nothing, since other records wait behind it.
	lockPatience = time.Second
)

// writesToSQLite reports whether the record of a row may belong in the database.
func (l *Ledger) writesToSQLite(id rowID) bool {
	l.mu.Lock()
	rule := l.rules[id.scope]
	l.mu.Unlock()
	return rule != nil && l.opts.Keepers[rule.Kind].Database != nil && l.onSQLite()
}

// refusalPause is how long a node does not try again to create a table.
const refusalPause = 10 * time.Minute

// isRefused reports whether the role lacks the right to create a table.
func (l *Ledger) isRefused() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.refusedAt) < refusalPause
}

// noteRefusal reports whether an error is one.
func (l *Ledger) noteRefusal(err error) bool {
	if !errors.Is(err, owntable.ErrNotCreated) {
		return false
	}
	l.log.Warn("the records of documents are only in the store of streams, so copies may be refused after a restore; let the role create the table", err.Error())
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refusedAt = time.Now()
	return true
}

// belongsInDatabase reports whether a record has to outlast the store. That of a deleted document
// does, because a device can return with its copy at any time.
func (r *revision) belongsInDatabase(old storedRecord, o owner) bool {
	switch {
	case r.keeper.Database == nil, !old.inDatabase && r.isRefused():
		return false
	case o.Leftover, !o.isDeleted() && (r.onSQLite() || !o.ForeignUntil.IsZero()):
		return true
	}
	return !r.isNeverReused && (old.inDatabase || r.used)
}

// saveInDatabase falls back on the store for a record that withholds nothing. It is moved when a
// lock has ended, or after another failure with its next use.
func (r *revision) saveInDatabase(ctx context.Context, old storedRecord, o owner) error {
	isRequired := o.Leftover || r.isCleaned || r.mode == adopting
	patience := lockPatience
	switch {
	case r.mode == opening && !r.isCleaned && r.onSQLite():
		patience = OpeningPatience
	case isRequired:
		patience = r.opts.Timeout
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
	case r.noteRefusal(err):
		return r.saveInStore(ctx, old.position(), o)
	case err == nil, isRequired, errors.Is(err, stream.ErrMoved):
		return err
	case old.inDatabase:
		return fmt.Errorf("%w: %w", errUnsaved, err)
	}
	r.log.Warn("the record of a document's row could not be written to the database", err.Error())
	return r.saveInStore(ctx, old.position(), o)
}

// postpone has the background repeat a write that has timed out. A first record waits in the store.
func (r *revision) postpone(ctx context.Context, old storedRecord, o owner, cause error) error {
	r.repeatInBackground()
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

func (r *revision) repeatInBackground() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.backlogLocked(r.id).notes++
	r.signal()
}
