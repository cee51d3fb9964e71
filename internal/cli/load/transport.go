package load

import (
	"context"
	"errors"
	"time"
)

// Transport runs one connection that is not a WebSocket, until ctx ends or the connection fails. It
// sends the messages in say, and passes each frame that it receives to take.
type Transport func(ctx context.Context, say []string, take func(frame []byte)) error

// dialTransport starts connection i, and returns when it is ready.
func (f *Fleet) dialTransport(ctx context.Context, i int) (*conn, error) {
	// The connection outlives the dial.
	running, end := context.WithCancel(context.WithoutCancel(ctx))
	c := f.newConn(i, end)
	ended := make(chan error, 1)
	f.wg.Go(func() {
		defer f.closed.Add(1)
		ended <- f.opts.Transport(running, f.opts.Say(i), func(frame []byte) { c.add(c.inspect(frame)) })
	})
	var err error
	select {
	case <-c.ready:
		return c, nil
	case cause := <-ended:
		err = errors.Join(errors.New("ended before it was ready"), cause)
	case <-ctx.Done():
		err = ctx.Err()
	case <-time.After(30 * time.Second):
		err = errors.New("not ready within 30 s")
	}
	end()
	return nil, err
}
