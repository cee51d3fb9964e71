// Package logs is what durable streams and row guards ask of a store beyond stream.Store.
package logs

import (
	"strings"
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

// Unopened marks a store that could not be opened, and so refuses every call.
type Unopened interface{ Unopened() }
