package rowguard

import (
	"context"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/internal/db/sqlitelog"
	"github.com/tidewire/tidewire/internal/logs"
	"github.com/tidewire/tidewire/stream"
)

// Keeper gives the ledger access to one kind of data that can outlive its row.
type Keeper struct {
	// Find looks for the data.
	Find func(context.Context, Place) (Retained, error)
	// Store has the records. Unless Database is set, it has the data too, so that the two are lost
	// and restored together. [New] replaces it by its [recordStore].
	Store stream.Store
	// Start may be nil. It is called when the guards begin to run, which those of a reload never
	// do.
	Start func()
	// Database is set for data in the application's database.
	Database DatabaseKeeper
}

// recordStore returns the store for the records of one kind of data. A store in memory evicts whole
// logs by their number, so its records are kept apart.
func recordStore(kind string, data stream.Store) stream.Store {
	switch data := data.(type) {
	case *stream.Memory:
		annex, _ := logs.AnnexesOf(data).LoadOrStore(kind, stream.NewMemory(stream.MemoryOptions{}))
		return annex.(stream.Store)
	case logs.Unopened:
		return stream.NewMemory(stream.MemoryOptions{})
	}
	return data
}

// DatabaseKeeper keeps the records that withhold data in the application's database beside that
// data, since the store may be in memory or down.
type DatabaseKeeper interface {
	// Age says whether the data is older than the last deletion of its row.
	Age(context.Context, Place) (sqlitelog.Age, error)
	// Load returns an entry without data if the database has no record.
	Load(context.Context, Place) (stream.Entry, error)
	// Save replaces the record with an offset, or returns [stream.ErrMoved] if there is another.
	Save(ctx context.Context, at Place, offset uint64, record []byte) error
	// Delete removes the record if it still has an offset.
	Delete(ctx context.Context, at Place, offset uint64) error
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
	// Exists is also true if there may be data that cannot be searched for.
	Exists bool
	// Since is when its oldest part was written. It is zero for data in the database.
	Since time.Time
}
