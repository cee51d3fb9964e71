package admin

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/node/admin/consolelink"
	"github.com/tidewire/tidewire/internal/node/cluster"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

const linkLog = "console/links"

// usedLinks remembers the sign-in links that were used, as idempotency keys of a log.
type usedLinks struct {
	store stream.Store
	since time.Time // the use of an older link may have been forgotten
}

func newUsedLinks(c *cluster.Cluster) usedLinks {
	if c != nil {
		return usedLinks{store: c.Orders}
	}
	return usedLinks{stream.NewMemory(stream.MemoryOptions{}), time.Now().Truncate(time.Millisecond)}
}

// use succeeds at most once for a link.
func (u usedLinks) use(ctx context.Context, link consolelink.Token) error {
	if link.Issued.Before(u.since) {
		return badLink("was created before the server started")
	}
	added, err := u.store.Append(ctx, linkLog, []byte{0}, stream.AppendOptions{
		Key: link.Nonce, Retain: stream.Retention{Age: stream.KeyWindow}, Lasting: true,
	})
	switch {
	case err != nil:
		return &wire.Error{
			Code: wire.CodeSocketAuthUnavailable, Message: "the cluster engine is unavailable; sign in with the key instead",
			Retry: wire.RetryLater, Err: err,
		}
	case added.Duplicate:
		return badLink("was already used")
	}
	return nil
}

func badLink(problem string) error {
	return wire.Errorf(wire.CodeAPIKeyRequired, "the link %s; run `tidewire console` for a new one", problem)
}

// serveSession is POST /v1/console/session: it exchanges a link's token for a session token.
func (a *API) serveSession(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), a.Door.Timeout)
	defer cancel()
	var id auth.Identity
	var link consolelink.Token
	err := a.Door.Check(r, func() (err error) {
		if id, err = a.Door.KeyIdentity(r); err != nil && !errors.Is(err, &wire.Error{Code: wire.CodeAPIKeyRequired}) {
			return err
		}
		if link, _ = id.Claims[consolelink.Claim].(consolelink.Token); link.Session == "" {
			return badLink("has expired, or was not signed with a view, read or admin key of this server")
		}
		return a.links.use(ctx, link)
	})
	if err != nil {
		a.Problems.Write(w, err)
		return
	}
	a.record(r, newKey(id))
	w.Header().Set("Cache-Control", "no-store")
	rest.Answer(w, map[string]string{"token": link.Session})
}
