// Package logs is what durable streams ask of a store beyond the interface stream.Store.
package logs

import "strings"

// The prefixes of the names of a durable stream's logs.
const (
	StreamPrefix = "durable/"
	ReadPrefix   = "durable-read/"
)

// IsTransient reports whether a store may forget a log once all of its entries have expired. Nobody
// keeps a position in such a log while it is empty.
func IsTransient(name string) bool {
	return strings.HasPrefix(name, StreamPrefix) || strings.HasPrefix(name, ReadPrefix)
}
