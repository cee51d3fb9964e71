package cluster

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// Something that can only live in one process, such as the text channels of an object, has a place:
// the newest entry of the log "at/NAME" names its node. The place is taken with
// [stream.AppendOptions].Expect, so of several nodes one gets it. It is free again when its node
// has gone, or an hour after it was last taken.

const (
	placeAge     = time.Hour
	placeRenewal = placeAge / 2
	// hold is how long a node that the store does not hear may rely on its places. The others wait
	// for silence, which is longer.
	hold = 7 * time.Second
)

// Place returns the address of the node where something lives, or "" if that is this node. If it
// lives nowhere, this node takes it.
func (c *Cluster) Place(ctx context.Context, name string) (address string, err error) {
	unavailable := func(err error) error {
		return &wire.Error{Code: wire.CodeHistoryUnavailable, Message: "the nodes cannot agree on where this is", Retry: wire.Spread(wire.RetryLater), Err: err}
	}
	log := "at/" + name
	for {
		p, err := stream.Last(ctx, c.Store, log, 1)
		if err != nil {
			return "", unavailable(err)
		}
		c.mu.Lock()
		me, now := c.name, c.clockLocked()
		var holder *Node
		var taken time.Time
		if len(p.Entries) > 0 {
			holder, taken = c.nodes[string(p.Entries[0].Data)], p.Entries[0].Time
		}
		if holder != nil && holder.empty {
			holder = nil
		}
		fresh := time.Since(c.confirmed) < hold
		c.mu.Unlock()
		switch {
		case !fresh:
			return "", unavailable(errors.New("the cluster engine has not registered this node"))
		case holder != nil && holder.Name != me && holder.Address == "":
			return "", wire.Errorf(wire.CodeNotFound, "this is on the node %s, which has no address: set cluster.address", holder.Name)
		case holder != nil && holder.Name != me:
			return holder.Address, nil
		case holder != nil && now.Sub(taken) < placeRenewal:
			return "", nil
		case c.empty.Load(): // nothing begins here
			return "", nil
		}
		_, err = c.Store.Append(ctx, log, []byte(me), stream.AppendOptions{Expect: &p.Head.Position, Retain: stream.Retention{Count: 1, Age: placeAge}})
		switch {
		case err == nil:
			return "", nil
		case !errors.Is(err, stream.ErrMoved): // another was faster
			return "", unavailable(err)
		}
	}
}

// Vacate gives up all places of this node for good: it drains, and has ended what was there.
func (c *Cluster) Vacate() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	c.empty.Store(true)
	c.say(ctx, c.here(), nil)
}

// Transport carries requests to other nodes. It knows no proxy.
func (c *Cluster) Transport() http.RoundTripper { return c.http.Transport }

// Reaches reports whether the node at an address is there.
func (c *Cluster) Reaches(address string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		if n.Address == address {
			return true
		}
	}
	return false
}

// clockLocked is the newest time of the store's clock that this node knows.
func (c *Cluster) clockLocked() (now time.Time) {
	for _, n := range c.nodes {
		if n.Seen.After(now) {
			now = n.Seen
		}
	}
	return now
}

// forwarded is the header of a request that another node has passed on: the address of the client,
// when, and a signature.
const forwarded = "Tidewire-Forwarded"

// Sign marks a request for another node, which then takes it for one of the same client.
func (c *Cluster) Sign(ctx context.Context, r *http.Request, client string) error {
	secret, err := c.secret(ctx)
	if err != nil {
		return err
	}
	at := strconv.FormatInt(time.Now().Unix(), 10)
	r.Header.Set(forwarded, client+" "+at+" "+signature(secret, r, client, at))
	return nil
}

func signature(secret []byte, r *http.Request, client, at string) string {
	mac := hmac.New(sha256.New, secret)
	_, _ = fmt.Fprintf(mac, "%s\n%s\n%s\n%s", r.Method, r.URL.EscapedPath(), client, at) // never fails
	return hex.EncodeToString(mac.Sum(nil))
}

// Signed returns the address of the client of a request that another node has passed on. Signatures
// are good for some minutes, as the clocks of the nodes may differ.
func (c *Cluster) Signed(r *http.Request) (client string, ok bool) {
	f := strings.Split(r.Header.Get(forwarded), " ")
	if len(f) != 3 {
		return "", false
	}
	good := func() bool {
		secret, err := c.secret(r.Context())
		return err == nil && hmac.Equal([]byte(f[2]), []byte(signature(secret, r, f[0], f[1])))
	}
	if !good() && (!c.forgetSecret() || !good()) {
		return "", false
	}
	at, err := strconv.ParseInt(f[1], 10, 64)
	return f[0], err == nil && time.Since(time.Unix(at, 0)).Abs() < 10*time.Minute
}

// forgetSecret has the secret read again: a store that has lost it gets another. It does so once in
// ten seconds, whoever sends wrong signatures.
func (c *Cluster) forgetSecret() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.signsSince) < silence {
		return false
	}
	c.signs = nil
	return true
}

// secret is what the nodes sign with. The first one makes it.
func (c *Cluster) secret(ctx context.Context) ([]byte, error) {
	c.mu.Lock()
	secret := c.signs
	c.mu.Unlock()
	if secret != nil {
		return secret, nil
	}
	const log = "cluster/secret"
	_, err := c.Orders.Append(ctx, log, []byte(rand.Text()+rand.Text()), stream.AppendOptions{Expect: &stream.Position{}})
	if err != nil && !errors.Is(err, stream.ErrMoved) {
		return nil, err
	}
	p, err := c.Orders.Read(ctx, log, stream.Position{}, 1)
	if err == nil && len(p.Entries) == 0 { // lost between the two
		err = stream.ErrGap
	}
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.signs, c.signsSince = p.Entries[0].Data, time.Now()
	return c.signs, nil
}
