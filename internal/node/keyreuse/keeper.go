package keyreuse

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/internal/db/logbatch"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlitelog"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/stream"
)

// Keeper gives the ledger access to one kind of data that can outlive its row.
type Keeper struct {
	// Find looks for the data. Unless Database is set, the place has a name.
	Find func(context.Context, Place) (Retained, error)
	// Store has the records. Unless Database is set, it has the data too, so that the two are lost
	// and restored together. [New] replaces it by its [recordStore].
	Store stream.Store
	// Prefix turns a name into that of its log, unless Database is set.
	Prefix string
	// Start may be nil. It is called when the guards begin to run, which those of a reload never
	// do.
	Start func()
	// Database is set for data in the application's database.
	Database DatabaseKeeper

	data  stream.Store // what Store was before New
	clock atomic.Pointer[clockReading]
}

// recordStore returns the store for the records of one kind of data. A store in memory evicts whole
// logs by their number, so its records are kept apart, where only a sweep removes them. Those of
// documents may be evicted, because the database has what must last.
func (k *Keeper) recordStore(kind string) stream.Store {
	var bounds stream.MemoryOptions
	switch data := k.data.(type) {
	case *stream.Memory:
		if k.Database == nil {
			bounds = stream.MemoryOptions{MaxLogs: math.MaxInt, MaxBytes: math.MaxInt64}
		}
		return data.Annex(kind, bounds)
	case logs.Unopened:
		return stream.NewMemory(bounds)
	}
	return k.data
}

// isInMemory reports whether the store ends with the process.
func (k *Keeper) isInMemory() bool {
	_, inMemory := k.Store.(*stream.Memory)
	return inMemory
}

// isSwept reports whether a sweep can find out which records of the store have no data.
func (k *Keeper) isSwept() bool { return k.Database == nil && logbatch.ListerOf(k.data) != nil }

// mayHaveData is true for logs whose names are unknown, since only a sweep searches for those.
func (k *Keeper) mayHaveData(ctx context.Context, at Place) (bool, error) {
	if k.Database == nil && at.Name == "" {
		return true, nil
	}
	found, err := k.Find(ctx, at)
	return found.Exists && !found.MayBeRestored, err
}

// eachListedRecord visits the wanted records in the store, or none if that cannot be searched.
func (k *Keeper) eachListedRecord(ctx context.Context, isWanted func(log string) bool, visit func(stream.Entry)) error {
	list := logbatch.ListerOf(k.Store)
	if list == nil {
		return nil
	}
	return list(ctx, logs.RecordPrefix, func(names []string) error {
		for _, log := range names {
			if !isWanted(log) {
				continue
			}
			stored, err := loadFrom(ctx, k.Store, log)
			if err != nil {
				return err
			}
			visit(stored.Entry)
		}
		return ctx.Err()
	})
}

// DatabaseKeeper keeps records beside data in the application's database, since the store may be in
// memory or down.
type DatabaseKeeper interface {
	// Age says whether the data is older than the last deletion of its row.
	Age(context.Context, Place) (sqlitelog.Age, error)
	// Load returns an entry for each place of one pattern. It has no data if there is no record.
	Load(context.Context, ...Place) ([]stream.Entry, error)
	// Save replaces the record with an offset, or returns [stream.ErrMoved] if there is another.
	Save(ctx context.Context, at Place, offset uint64, record []byte) error
	// Delete removes the record if it still has an offset.
	Delete(ctx context.Context, at Place, offset uint64) error
	// Each visits all records. visit may call the other methods.
	Each(ctx context.Context, visit func(stream.Entry)) error
	// EachKey visits the keys for which a pattern has data. The table has only the columns of the
	// key. visit may call the other methods.
	EachKey(ctx context.Context, pattern string, visit func(*row.Table, row.Row)) error
}

// Place says where a row may have retained data.
type Place struct {
	Pattern string
	// Name is empty if only the row is known, and the pattern has many names for it.
	Name string
	Key  rowcheck.Key
}

// Retained describes data that can outlive its row.
type Retained struct {
	Exists bool
	// MayBeRestored means that the table with the data has been emptied. What has no record is then
	// from a dump or a seed, and counts as that of the row which comes with it.
	MayBeRestored bool
	// Since is when its oldest part was written, by the store's clock. It is zero for data in the
	// database.
	Since time.Time
	// IsDivisible means that its later parts can be served without the earlier ones.
	IsDivisible bool
}
