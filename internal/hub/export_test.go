package hub

// Flushed reports whether no worker has the connection.
func (c *Conn) Flushed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.dirty
}
