package logbatchtest

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
)

// gated is a writer that waits while its lock is held.
type gated struct {
	io.Writer
	lock *sync.RWMutex
}

func (g gated) Write(p []byte) (int, error) {
	g.lock.RLock()
	defer g.lock.RUnlock()
	return g.Writer.Write(p)
}

// relay returns the address of a proxy, which passes on no answer while a lock is held.
func relay(t *testing.T, server string, answers *sync.RWMutex) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		_ = listener.Close()
		work.Wait()
	})
	carry := func(to io.Writer, from net.Conn) {
		context.AfterFunc(ctx, func() { _ = from.Close() })
		work.Go(func() { _, _ = io.Copy(to, from) })
	}
	work.Go(func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			far, err := net.Dial("tcp", server)
			if err != nil {
				_ = near.Close()
				continue
			}
			carry(far, near)
			carry(gated{near, answers}, far)
		}
	})
	return listener.Addr().String()
}
