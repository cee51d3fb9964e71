package rowguard

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/logs"
	"github.com/tidewire/tidewire/stream"
)

// A record lasts as long as the data that it guards. Data that expires gives the record its own
// lifetime, which each use renews. Objects last until they are deleted, so the record lists them,
// and expires when none is left.
//
// Some data cannot be searched for: the copies of a document on devices, and unlisted objects of a
// pattern with many names for a row. A deleted row keeps a spare record for those. Spare records
// are bounded both in age and in number.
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
	// maxListed bounds the objects that a record lists.
	maxListed = 64
)

// expiry says how long the store keeps a record. The zero value keeps it for good.
type expiry struct {
	age     time.Duration
	isSpare bool
}

// listsData reports whether the records of a rule need an [inventory].
func (l *ledger) listsData(rule *Rule) bool {
	return rule.lifetime == 0 && l.guards.opts.Keepers[rule.kind].Database == nil
}

func (r *revision) expiryOf(o owner) expiry {
	isDocument := r.keeper.Database != nil
	mayHaveUnlisted := !isDocument && r.place().Name == ""
	switch {
	case r.rule.lifetime > 0:
		return expiry{age: o.Lifetime + expiryMargin}
	case o.Overflowed, len(o.Names) > 0:
		return expiry{}
	case o.isDeleted() && (isDocument || mayHaveUnlisted):
		return expiry{age: spareLifetime, isSpare: true}
	case isDocument:
		return expiry{age: documentLifetime}
	case mayHaveUnlisted && !o.ForeignUntil.IsZero():
		return expiry{}
	}
	return expiry{age: expiryMargin}
}

func (r *revision) needsRenewal(stored storedRecord, o owner) bool {
	return r.used && !stored.inDatabase && r.expiryOf(o).age > 0 && time.Since(stored.Time) > renewAfter
}

// inventory lists the objects of a row. The first has a log, and the others may have one.
type inventory struct {
	Names []string `json:"names,omitempty"`
	// Overflowed means that the row has had more than maxListed objects at once. It is final.
	Overflowed bool `json:"overflowed,omitempty"`
}

func (v inventory) covers(name string) bool { return v.Overflowed || slices.Contains(v.Names, name) }

// reviseInventory adds the names that were used, and removes those without data.
func (r *revision) reviseInventory(ctx context.Context, v *inventory) error {
	if !r.listsData(r.rule) || !r.used && !slices.ContainsFunc(r.events, isDeletion) {
		return nil
	}
	at := r.place()
	for _, name := range append(r.names, at.Name) {
		if name != "" && !v.covers(name) {
			v.Names = append(v.Names, name)
		}
	}
	// One object keeps the record, so the others are looked for only to make room.
	for i := 0; i < len(v.Names) && (i == 0 || len(v.Names) > maxListed); {
		at.Name = v.Names[i]
		found, err := r.keeper.Find(ctx, at)
		if err != nil {
			return err
		}
		if found.Exists {
			i++
		} else {
			v.Names = slices.Delete(v.Names, i, i+1)
		}
	}
	if len(v.Names) > maxListed {
		*v = inventory{Overflowed: true}
	}
	return nil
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
