package streamtest

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/tidewire/tidewire/stream"
)

// Failover is a store that another engine may take over with all that it has. Nobody can know that
// it is all, so every log then has another epoch.
type Failover struct {
	stream.Store
	term atomic.Int64
}

// TakeOver gives every log another epoch.
func (f *Failover) TakeOver() { f.term.Add(1) }

func (f *Failover) suffix() string { return fmt.Sprint("/", f.term.Load()) }

// inside returns the epoch of the store beneath. That of an earlier engine is no log's.
func (f *Failover) inside(epoch string) string { return strings.TrimSuffix(epoch, f.suffix()) }

// Append implements [stream.Store].
func (f *Failover) Append(ctx context.Context, name string, data []byte, o stream.AppendOptions) (stream.Appended, error) {
	if e := o.Expect; e != nil {
		o.Expect = &stream.Position{Offset: e.Offset, Epoch: f.inside(e.Epoch)}
	}
	a, err := f.Store.Append(ctx, name, data, o)
	a.Epoch += f.suffix()
	return a, err
}

// Head implements [stream.Store].
func (f *Failover) Head(ctx context.Context, name string) (stream.Head, error) {
	h, err := f.Store.Head(ctx, name)
	h.Epoch += f.suffix()
	return h, err
}

// Read implements [stream.Store].
func (f *Failover) Read(ctx context.Context, name string, after stream.Position, limit int) (stream.Page, error) {
	after.Epoch = f.inside(after.Epoch)
	p, err := f.Store.Read(ctx, name, after, limit)
	p.Head.Epoch += f.suffix()
	return p, err
}

// Watch implements [stream.Store].
func (f *Failover) Watch(name string, got func(epoch string, e stream.Entry)) (stop func(), err error) {
	return f.Store.Watch(name, func(epoch string, e stream.Entry) { got(epoch+f.suffix(), e) })
}
