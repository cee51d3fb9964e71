package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/server/configfile"
	"github.com/tidewire/tidewire/wire"
)

// healthTime bounds the question. The server gives its own test two seconds.
const healthTime = 3 * time.Second

// healthCmd is `tidewire health`, for whoever starts a server again that hangs. A database that is
// away is no reason to do that, nor is what the nodes of a cluster share: the new server would wait
// for it, and its channels with it.
type healthCmd struct {
	Config string `short:"c" help:"Configuration file (default: tidewire.yaml, if present)." placeholder:"FILE"`
	URL    string `help:"Check this server instead of the configured one." placeholder:"URL"`
}

// Run asks the server whether it answers, takes clients and delivers messages.
func (c *healthCmd) Run(ctx context.Context, p *program) error {
	ctx, cancel := context.WithTimeout(ctx, healthTime)
	defer cancel()
	transport := &http.Transport{DisableKeepAlives: true}
	var base string
	if c.URL != "" {
		u, err := (&remote{URL: c.URL}).base()
		if err != nil {
			return err
		}
		base, transport.Proxy = u.String(), http.ProxyFromEnvironment
	} else {
		var err error
		if base, err = c.local(p); err != nil {
			return err
		}
		// The certificate has the name by which clients know the server.
		transport.TLSClientConfig = &tls.Config{InsecureSkipVerify: true}
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/readyz", nil)
	if err != nil {
		return &usageError{err}
	}
	resp, err := (&http.Client{Transport: transport}).Do(r)
	if err != nil {
		return &lostError{fmt.Errorf("the server does not respond: %w", err)}
	}
	defer func() { _ = resp.Body.Close() }()
	answer := "the server delivers"
	if resp.StatusCode != http.StatusOK {
		err := problem(resp)
		outage := outageOf(resp.StatusCode, err)
		if outage == "" {
			return err
		}
		answer += ", but " + outage
	}
	_, err = fmt.Fprintln(p.stdout, answer)
	return err
}

// local returns the address on this machine of the server with the configuration. Mistakes in the
// files do not matter, except in that address: a server that runs has not taken them.
func (c *healthCmd) local(p *program) (string, error) {
	path, data, _ := p.loader(c.Config).Read()
	getenv := p.getenv
	if files, err := configfile.ReadEnv(p.getenv, filepath.Dir(path), config.EnvFiles(data, p.getenv)); err == nil {
		getenv = files.Get
	}
	addr, secure, err := config.Listener(data, getenv)
	if err != nil {
		return "", err
	}
	scheme := "http://"
	if secure {
		scheme = "https://"
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", config.Errorf("addr: %v", err)
	}
	if ip, err := netip.ParseAddr(host); host == "" || err == nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return scheme + net.JoinHostPort(host, port), nil
}

// outageOf names what an unready server waits for. It returns "" if the trouble is the server's
// own: it is draining, or its probe timed out. Every other 503 is about something that it depends
// on, also with a code that this version does not know.
func outageOf(status int, err error) string {
	unready, ok := errors.AsType[*wire.Error](err)
	if !ok || status != http.StatusServiceUnavailable {
		return ""
	}
	switch unready.Code {
	case wire.CodeDraining, wire.CodeTimeout:
		return ""
	case wire.CodeDatabaseUnavailable:
		return "its database is unavailable"
	case wire.CodeHistoryUnavailable:
		return "its cluster engine is unavailable"
	case wire.CodeSocketAuthUnavailable:
		return "an identity provider is unavailable"
	}
	return "it is not ready: " + string(unready.Code)
}
