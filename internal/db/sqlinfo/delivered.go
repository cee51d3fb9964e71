package sqlinfo

// DeliveredFence is a fence that can tell without a statement that the feed has passed it.
type DeliveredFence interface {
	// Delivered reports whether the sink is known to have received every transaction that was
	// committed before the snapshot was taken. If not, only a probe can tell.
	Delivered() bool
}
