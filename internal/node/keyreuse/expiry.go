package keyreuse

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/stream"
)

// The records of objects and streams do not expire, since a sweep removes them. In a store that
// cannot be swept, they have the lifetime of their data, which each use renews.
//
// The store has the record of a document only if the database does not. A deleted row then keeps a
// spare record for the copies on devices. Spare records are bounded both in age and in number.
const (
	// renewAfter is the age at which a use renews a record, and how long a row stays verified.
	renewAfter = 20 * time.Minute
	// expiryMargin covers data that was written in those two periods, and so has renewed nothing.
	expiryMargin = 3 * renewAfter
	// documentLifetime frees the record of a document whose deletion the feed has missed.
	documentLifetime = 365 * 24 * time.Hour
	spareLifetime    = 30 * 24 * time.Hour
	// maxSpares bounds the spare records of one pattern.
	maxSpares = 10_000
)

// expiry says how long the store keeps a record. The zero value keeps it for good.
type expiry struct {
	age     time.Duration
	isSpare bool
}

func (r *revision) expiryOf(o owner) expiry {
	isDocument := r.keeper.Database != nil
	switch {
	case isDocument && o.isDeleted():
		return expiry{age: spareLifetime, isSpare: true}
	case isDocument:
		return expiry{age: documentLifetime}
	case r.rule.Lifetime > 0 && !r.keeper.isSwept():
		return expiry{age: o.Lifetime + expiryMargin}
	}
	return expiry{}
}

// needsRenewal reports whether a record has to be written although it has not changed.
func (r *revision) needsRenewal(stored storedRecord, o owner) bool {
	isOld := time.Since(stored.Time) > renewAfter || r.read != nil && o.WrittenAt.Before(r.gapEnd)
	return r.used && !stored.inDatabase && (r.belongsInDatabase(stored, o) || isOld)
}

// spare names one version of a record.
type spare struct {
	Log string
	At  stream.Position
}

// queueSpare appends a spare record to a queue that all nodes share, and removes the one that is
// maxSpares places ahead of it. A record that was revised since then has another position, and
// stays.
func (r *revision) queueSpare(ctx context.Context, added spare) error {
	store, queue := r.keeper.Store, logs.RecordPrefix+"spares/"+digest([]byte(r.id.scope))
	trimmer, trims := store.(stream.OffsetTrimmer)
	if !trims {
		return nil
	}
	data, _ := json.Marshal(added) // All of its fields have an encoding.
	// The queue is longer than the bound, because others may append before it is read.
	end, err := store.Append(ctx, queue, data, stream.AppendOptions{Retain: stream.Retention{Count: 2 * maxSpares, Age: spareLifetime}})
	if err != nil || end.Offset <= maxSpares {
		return err
	}
	page, err := store.Read(ctx, queue, stream.Position{Offset: end.Offset - maxSpares - 1, Epoch: end.Epoch}, 1)
	if errors.Is(err, stream.ErrGap) { // That record has expired by itself.
		return nil
	}
	if err != nil {
		return err
	}
	var oldest spare
	if err := json.Unmarshal(page.Entries[0].Data, &oldest); err != nil {
		return err
	}
	return trimmer.TrimThrough(ctx, oldest.Log, oldest.At)
}
