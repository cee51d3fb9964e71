package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/knadh/koanf/parsers/yaml"
	"github.com/knadh/koanf/providers/confmap"
	"github.com/knadh/koanf/v2"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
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
		base = c.local(p)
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
		switch err := problem(resp); {
		case errors.Is(err, &wire.Error{Code: wire.CodeDatabaseUnavailable}):
			answer += ", but its database is unavailable"
		case errors.Is(err, &wire.Error{Code: wire.CodeHistoryUnavailable}):
			answer += ", but its cluster engine is unavailable"
		default:
			return err
		}
	}
	_, err = fmt.Fprintln(p.stdout, answer)
	return err
}

// local returns the address on this machine of the server with the configuration. Mistakes in the
// file do not matter: a server that runs has not taken them.
func (c *healthCmd) local(p *program) string {
	k := koanf.New(".")
	_ = k.Load(confmap.Provider(map[string]any{"addr": config.Defaults().Addr}, "."), nil)
	if _, data, err := (&serveCmd{Config: c.Config}).read(p); err == nil {
		if settings, err := yaml.Parser().Unmarshal(data); err == nil {
			_ = k.Load(confmap.Provider(settings, ""), nil)
		}
	}
	if env, err := config.EnvValues(p.getenv); err == nil {
		_ = k.Load(confmap.Provider(env, "."), nil)
	}
	scheme := "http://"
	if k.String("tls.cert") != "" {
		scheme = "https://"
	}
	host, port, err := net.SplitHostPort(k.String("addr"))
	if err != nil {
		return scheme + k.String("addr")
	}
	if ip, err := netip.ParseAddr(host); host == "" || err == nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return scheme + net.JoinHostPort(host, port)
}
