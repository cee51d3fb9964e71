// Package integration_test tests package tidewire as a black box: whole nodes in the test process,
// over real sockets and databases. Tests of the built binary are in e2e.
package integration_test

import (
	"reflect"

	"github.com/tidewire/tidewire/internal/hub"
)

// buffered returns the bytes queued for all connections. No public API reports them, and
// backpressure tests must know when the socket buffers are full, so it reads the node's hub.
func (s *server) buffered() (bytes int) {
	field := reflect.ValueOf(s.Node).Elem().FieldByName("hub")
	h := reflect.NewAt(field.Type().Elem(), field.UnsafePointer()).Interface().(*hub.Hub)
	h.Each(func(c *hub.Conn) {
		_, queued := c.Buffered()
		bytes += queued
	})
	return bytes
}
