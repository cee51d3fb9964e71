package rowguard

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/tidewire/tidewire/stream"
)

// errStoreFailed is wrapped by the errors of a keeper's store, as opposed to those of the database.
var errStoreFailed = errors.New("the store has failed")

// expiryMargin is how long the record of a deleted row outlasts data that expires.
const expiryMargin = time.Hour

// storedRecord is an encoded [owner], with the place where it was found. It has no data if the row
// has no record.
type storedRecord struct {
	stream.Entry
	epoch      string
	inDatabase bool
}

func (id rowID) logName() string {
	sum := sha256.Sum256([]byte(id.scope + keySeparator + id.key))
	return "row-owner/" + hex.EncodeToString(sum[:16])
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
	switch {
	case old.inDatabase:
		return r.keeper.Database.Save(ctx, r.place(), old.Offset, o.encode())
	case o.Leftover, r.mode == adopting && r.keeper.Database != nil && r.onSQLite():
		return r.keeper.Database.Save(ctx, r.place(), 0, o.encode())
	}
	opts := stream.AppendOptions{Expect: &stream.Position{Offset: old.Offset, Epoch: old.epoch}, Retain: stream.Retention{Count: 1}, Lasting: true}
	if o.isDeleted() && r.rule.lifetime > 0 {
		opts.Retain.Age = r.rule.lifetime + expiryMargin
	}
	if _, err := r.keeper.Store.Append(ctx, r.id.logName(), o.encode(), opts); err != nil {
		return fmt.Errorf("%w: %w", errStoreFailed, err)
	}
	return nil
}
