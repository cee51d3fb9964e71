package keyreuse

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path"

	"github.com/tidewire/tidewire/internal/base/logs"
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

func (s storedRecord) position() *stream.Position {
	return &stream.Position{Offset: s.Offset, Epoch: s.epoch}
}

func (id rowID) logName() string {
	sum := sha256.Sum256([]byte(id.scope + keySeparator + id.key))
	return logs.RecordPrefix + hex.EncodeToString(sum[:16])
}

// isRecordLog tells a [rowID.logName] from the other logs of the ledger.
func isRecordLog(log string) bool {
	folder, _ := path.Split(log)
	return folder == logs.RecordPrefix
}

// load prefers the database, where a record outlasts the store.
func (r *revision) load(ctx context.Context) (storedRecord, error) {
	if r.keeper.Database != nil {
		entry, err := r.loadFromDatabase(ctx)
		if err != nil || entry.Data != nil {
			return storedRecord{Entry: entry, inDatabase: true}, err
		}
	}
	return loadFrom(ctx, r.keeper.Store, r.id.logName())
}

// loadFrom reads again if the entry is replaced meanwhile.
func loadFrom(ctx context.Context, store stream.Store, log string) (storedRecord, error) {
	for {
		stored, err := tryLoadFrom(ctx, store, log)
		if !errors.Is(err, stream.ErrMoved) {
			return stored, err
		}
		if err := ctx.Err(); err != nil {
			return stored, err
		}
	}
}

func tryLoadFrom(ctx context.Context, store stream.Store, log string) (storedRecord, error) {
	head, err := store.Head(ctx, log)
	if err != nil {
		return storedRecord{}, fmt.Errorf("%w: %w", errStoreFailed, err)
	}
	if head.First > head.Offset {
		return storedRecord{Entry: stream.Entry{Offset: head.Offset}, epoch: head.Epoch}, nil
	}
	page, err := store.Read(ctx, log, stream.Position{Offset: head.Offset - 1, Epoch: head.Epoch}, 1)
	if err != nil && !errors.Is(err, stream.ErrGap) {
		return storedRecord{}, fmt.Errorf("%w: %w", errStoreFailed, err)
	}
	if len(page.Entries) == 0 {
		return storedRecord{}, stream.ErrMoved
	}
	entry := page.Entries[0]
	if len(entry.Data) == 0 { // A sweep has removed the record.
		entry.Data = nil
	}
	return storedRecord{Entry: entry, epoch: head.Epoch}, nil
}

// label notes in a record what a sweep needs to find its data.
func (r *revision) label(o *owner) {
	o.Scope = r.id.scope
	if r.keeper.Database != nil {
		o.Key = r.id.key
	}
}

// save returns [stream.ErrMoved] if another node has replaced the record since it was loaded.
func (r *revision) save(ctx context.Context, old storedRecord, o owner) error {
	switch {
	case r.belongsInDatabase(old, o):
		return r.saveInDatabase(ctx, old, o)
	case old.inDatabase:
		return r.moveToStore(ctx, old.Offset, o)
	case old.Data == nil && r.keeper.isSwept():
		r.countAdded()
	}
	return r.saveInStore(ctx, old.position(), o)
}

func (r *revision) saveInStore(ctx context.Context, expect *stream.Position, o owner) error {
	expiry := r.expiryOf(o)
	opts := stream.AppendOptions{Expect: expect, Retain: stream.Retention{Count: 1, Age: expiry.age}, Lasting: true}
	saved, err := r.keeper.Store.Append(ctx, r.id.logName(), o.encode(), opts)
	if err == nil && expiry.isSpare {
		err = r.queueSpare(ctx, spare{r.id.logName(), saved.Position})
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUnsaved, err)
	}
	return nil
}
