// Package objectlog lets a node reach the logs of an object host, which the application may have
// made and may write to by itself.
package objectlog

import (
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/attach"
)

// Link is what a host shares with its node.
type Link struct {
	// Store is the stream.Store of the logs. This layer cannot import that type.
	Store any
	// Lifetime is the age at which entries expire, or zero.
	Lifetime time.Duration
	// Appended is set by the node. It gets the id of an object whose log has grown, and must not
	// block.
	Appended atomic.Pointer[func(id string)]
}

// Point holds a [Link].
type Point = attach.Point[Link]

// LinkOf returns the link of a host.
func LinkOf(host attach.Holder[Link]) *Link { return attach.Of(host) }
