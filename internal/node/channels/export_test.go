package channels

import "time"

// Pause publishes a difference of a room with so many subscribers, and returns how long the room
// then waits before the next.
func (cs *Channels) Pause(subscribers int) time.Duration {
	return time.Until(cs.rooms.pace(&room{refs: subscribers}))
}
