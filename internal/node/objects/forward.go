package objects

import (
	"context"
	"net/http"
	"net/http/httputil"
	"net/url"
	"time"

	"github.com/tidewire/tidewire/wire"
)

// Nodes say on which node of a cluster the text channels of an object are.
type Nodes interface {
	// Place returns the address of the node, or "" if it is this one.
	Place(ctx context.Context, object string) (address string, err error)
	// Reaches reports whether the node at an address is there.
	Reaches(address string) bool
	// Transport carries requests to other nodes.
	Transport() http.RoundTripper
	// Sign marks a request for another node as one of a client, and Signed reads that.
	Sign(ctx context.Context, r *http.Request, client string) error
	Signed(r *http.Request) (client string, ok bool)
}

// elsewhere passes a request on to the node where the text channels of an object are. It reports
// whether it did.
func (o *Objects) elsewhere(w http.ResponseWriter, r *http.Request, id string, passedOn bool) (done bool, err error) {
	if o.Nodes == nil {
		return false, nil
	}
	address, err := o.Nodes.Place(r.Context(), id)
	if err != nil || address == "" {
		return false, err
	}
	if passedOn { // it has moved meanwhile
		return false, &wire.Error{Code: wire.CodeTimeout, Message: "the object has moved to another node", Retry: wire.RetryLater}
	}
	to, err := url.Parse(address)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	go o.watch(ctx, address, cancel)
	out := r.Clone(ctx)
	if err := o.Nodes.Sign(r.Context(), out, r.RemoteAddr); err != nil {
		return false, err
	}
	proxy := httputil.ReverseProxy{
		Transport:     o.Nodes.Transport(),
		FlushInterval: -1,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(to)
			p.Out.Host = p.In.Host
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, failure error) { err = failure },
	}
	o.answering(w)
	proxy.ServeHTTP(w, out)
	if err != nil {
		if r.Context().Err() == nil {
			o.Logger.Warn("forwarding an object request failed", "address", address, "error", err)
		}
		err = &wire.Error{Code: wire.CodeTimeout, Message: "the object's node did not respond", Retry: wire.Spread(wire.RetryLater), Err: err}
	}
	return true, err
}

// watch ends a request that was passed on when its node has gone: a frozen one would never answer.
func (o *Objects) watch(ctx context.Context, address string, gone func()) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for o.Nodes.Reaches(address) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
	gone()
}

// Interrupt ends everything that waits for text channels: they may be on another node by now.
// Whoever waits is told to try again.
func (o *Objects) Interrupt() {
	o.mu.Lock()
	end := o.endTenure
	o.tenure, o.endTenure = context.WithCancel(o.Requests.Running())
	o.mu.Unlock()
	end()
}

// here is the context of what lives on this node. It ends when the node drains, or when others may
// take its place.
func (o *Objects) here() context.Context {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.tenure
}
