package rowguard

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/tidewire/tidewire/internal/logs"
	"github.com/tidewire/tidewire/stream"
)

// errStoreFailed is wrapped by the errors of a keeper's store, as opposed to those of the database.
var errStoreFailed = errors.New("the store has failed")

// errUnsaved means that a record was loaded and revised, but that the store has not taken it.
var errUnsaved = errors.New("the store has not taken the record")

// storedRecord is an encoded [owner], with the place where it was found. It has no data if the row
// has no record.
type storedRecord struct {
	stream.Entry
	epoch      string
	inDatabase bool
}

func (id rowID) logName() string {
	sum := sha256.Sum256([]byte(id.scope + keySeparator + id.key))
	return logs.RecordPrefix + hex.EncodeToString(sum[:16])
}

// load prefers the database, where a record stays once it has withheld data there.
func (r *revision) load(ctx context.Context) (storedRecord, error) {
	if db := r.keeper.Database; db != nil {
		entry, err := db.Load(ctx, r.place())
		if err != nil || entry.Data != nil {
			return storedRecord{Entry: entry, inDatabase: true}, err
		}
	}
	head, err := r.keeper.Store.Head(ctx, r.id.logName())
	if err != nil {
		return storedRecord{}, fmt.Errorf("%w: %w", errStoreFailed, err)
	}
	if head.First > head.Offset {
		return storedRecord{Entry: stream.Entry{Offset: head.Offset}, epoch: head.Epoch}, nil
	}
	page, err := r.keeper.Store.Read(ctx, r.id.logName(), stream.Position{Offset: head.Offset - 1, Epoch: head.Epoch}, 1)
	if err != nil && !errors.Is(err, stream.ErrGap) {
		return storedRecord{}, fmt.Errorf("%w: %w", errStoreFailed, err)
	}
	if len(page.Entries) == 0 {
		return storedRecord{}, stream.ErrMoved
	}
	return storedRecord{Entry: page.Entries[0], epoch: head.Epoch}, nil
}

// save returns [stream.ErrMoved] if another node has replaced the record since it was loaded.
func (r *revision) save(ctx context.Context, old storedRecord, o owner) error {
	db := r.keeper.Database
	switch {
	case old.inDatabase && o.isDeleted() && !o.Leftover:
		if err := r.saveInStore(ctx, nil, o); err != nil {
			return err
		}
		return db.Delete(ctx, r.place(), old.Offset)
	case old.inDatabase:
		return db.Save(ctx, r.place(), old.Offset, o.encode())
	case o.Leftover, r.mode == adopting && db != nil && r.onSQLite() && !o.isDeleted():
		return db.Save(ctx, r.place(), 0, o.encode())
	}
	return r.saveInStore(ctx, &stream.Position{Offset: old.Offset, Epoch: old.epoch}, o)
}

func (r *revision) saveInStore(ctx context.Context, expect *stream.Position, o owner) error {
	expiry := r.expiryOf(o)
	opts := stream.AppendOptions{Expect: expect, Retain: stream.Retention{Count: 1, Age: expiry.age}, Lasting: true}
	if expiry.age > 0 {
		// A full store in memory first evicts the logs of a client that has most of them.
		opts.Client = "expiring records"
	}
	saved, err := r.keeper.Store.Append(ctx, r.id.logName(), o.encode(), opts)
	if err == nil && expiry.isSpare {
		err = r.queueSpare(ctx, spare{r.id.logName(), saved.Position})
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUnsaved, err)
	}
	return nil
}
