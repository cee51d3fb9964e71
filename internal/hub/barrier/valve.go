package barrier

import "github.com/tidewire/tidewire/internal/base/attach"

// Valve holds back what one channel publishes to one connection, while the other members get it.
// Package hub implements it. Its methods may be called from any goroutine.
//
// It holds at most half of what the connection's queue does, and the member is told how many
// further publications it has missed. Publications of a log are not held: the member is behind, and
// whoever reads the log for it decides when it gets them.
type Valve interface {
	// Count returns how many publications have reached the valve so far.
	Count() uint64
	// Release delivers those that had reached it when Count returned count.
	Release(count uint64)
	// Open delivers all that it holds, and removes the valve.
	Open()
	// Discard removes the valve, and drops what it holds.
	Discard()
}

// ValveCloserOf returns the slot for a hub's function that closes a valve on a connection.
func ValveCloserOf[Conn any](hub attach.Holder[func(Conn, string) Valve]) *func(c Conn, channel string) Valve {
	return attach.Of(hub)
}
