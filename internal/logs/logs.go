// Package logs is what durable streams and row guards ask of a store beyond stream.Store.
package logs

import (
	"strings"
	"sync"

	"github.com/tidewire/tidewire/internal/attach"
)

// The prefixes of the names of a durable stream's logs.
const (
	StreamPrefix = "durable/"
	ReadPrefix   = "durable-read/"
)

// RecordPrefix begins the names of the logs of row guards.
const RecordPrefix = "row-owner/"

// IsTransient reports whether a store may forget a log once all of its entries have expired. Nobody
// keeps a position in such a log while it is empty.
func IsTransient(name string) bool {
	return strings.HasPrefix(name, StreamPrefix) || strings.HasPrefix(name, ReadPrefix) || strings.HasPrefix(name, RecordPrefix)
}

// AnnexPoint holds further stores that last as long as a store in memory, and take none of its
// room. This layer cannot import their type.
type AnnexPoint = attach.Point[sync.Map]

// AnnexesOf returns those stores by their purpose.
func AnnexesOf(store attach.Holder[sync.Map]) *sync.Map { return attach.Of(store) }

// Unopened marks a store that could not be opened, and so refuses every call.
type Unopened interface{ Unopened() }
