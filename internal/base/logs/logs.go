// Package logs is what durable streams and row guards ask of a store beyond stream.Store.
package logs

import (
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/attach"
)

// The prefixes of the names of a durable stream's logs.
const (
	StreamPrefix = "durable/"
	ReadPrefix   = "durable-read/"
)

// RecordPrefix begins the names of the logs of row guards.
const RecordPrefix = "row-owner/"

// IsRecord reports whether a log belongs to the row guards. A full store must not evict such a log,
// because it withholds other logs, and does not count it toward its size.
func IsRecord(name string) bool { return strings.HasPrefix(name, RecordPrefix) }

// IsTransient reports whether a store may forget a log once all of its entries have expired. Nobody
// keeps a position in such a log while it is empty.
func IsTransient(name string) bool {
	return strings.HasPrefix(name, StreamPrefix) || strings.HasPrefix(name, ReadPrefix) || IsRecord(name)
}

// Annexes is what a store in memory shares with the row guards.
type Annexes struct {
	// Map holds further stores by their purpose. They last as long as this one, and take none of
	// its room. This layer cannot import their type.
	sync.Map
	// Names returns the names with a prefix whose logs have entries.
	Names func(prefix string) []string
	// Now is the store's clock.
	Now func() time.Time
}

// AnnexPoint holds [Annexes].
type AnnexPoint = attach.Point[Annexes]

// AnnexesOf returns those of a store.
func AnnexesOf(store attach.Holder[Annexes]) *Annexes { return attach.Of(store) }

// Unopened marks a store that could not be opened, and so refuses every call.
type Unopened interface{ Unopened() }
