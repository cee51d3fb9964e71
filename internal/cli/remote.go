package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/wire"
)

// remote has the flags with which a command reaches a server.
type remote struct {
	URL   string `help:"Server URL (default: TIDEWIRE_URL, or http://localhost:8080). It may have a path prefix." placeholder:"URL"`
	Token string `help:"Client token. Set TIDEWIRE_TOKEN to keep it out of the process list." placeholder:"TOKEN"`
	CA    string `help:"A file with certificates to trust in addition to those of the system." placeholder:"FILE" name:"ca"`
	Quiet bool   `short:"q" help:"Do not log connection status."`

	RetryFor time.Duration `help:"Exit with code 3 if the server is unavailable for this long. Zero retries forever." default:"30s"`
}

// resolve reads missing flags from the environment.
func (r *remote) resolve(p *program) {
	for _, v := range []struct {
		value          *string
		name, fallback string
	}{{&r.URL, "TIDEWIRE_URL", "http://localhost:8080"}, {&r.Token, "TIDEWIRE_TOKEN", ""}} {
		if *v.value == "" {
			*v.value = p.getenv(v.name)
		}
		if *v.value == "" {
			*v.value = v.fallback
		}
	}
	r.resolvePrefix()
}

// resolvePrefix finds out whether the path of the URL is a prefix of the server's routes.
// Otherwise it is the socket's own path.
func (r *remote) resolvePrefix() {
	base, err := r.base()
	u, _ := url.Parse(r.URL)
	if err != nil || len(u.Path) < 2 || strings.HasSuffix(u.Path, "/v1/socket") {
		return
	}
	c, err := r.httpClient()
	if err != nil {
		return // reported when the command connects
	}
	c.Timeout = 5 * time.Second
	resp, err := c.Get(base.JoinPath(u.Path, "healthz").String())
	if err != nil {
		return
	}
	_ = resp.Body.Close()
	if resp.StatusCode == http.StatusOK && !strings.Contains(resp.Header.Get("Content-Type"), "html") {
		r.URL = u.JoinPath("v1/socket").String()
	}
}

// resolveWithKey is resolve for commands that also take an API key. A flag comes before the
// environment, and there the key before the token.
func (r *remote) resolveWithKey(p *program, key *string) error {
	if *key != "" && r.Token != "" {
		return &usageError{errors.New("--key and --token: want one of them")}
	}
	if *key == "" && r.Token == "" {
		*key = p.getenv("TIDEWIRE_KEY")
	}
	r.resolve(p)
	if *key != "" {
		r.Token = ""
	}
	return nil
}

// base returns the server's address for HTTP. Its path is what precedes /v1/socket.
func (r *remote) base() (*url.URL, error) {
	u, err := url.Parse(r.URL)
	if err != nil || u.Host == "" {
		return nil, &usageError{errors.New("--url is not an address such as http://localhost:8080")}
	}
	switch u.Scheme {
	case "ws", "wss":
		u.Scheme = "http" + strings.TrimPrefix(u.Scheme, "ws")
	case "http", "https":
	default:
		return nil, &usageError{fmt.Errorf("--url has the scheme %q, want http or https", u.Scheme)}
	}
	base := &url.URL{Scheme: u.Scheme, Host: u.Host}
	if prefix, ok := strings.CutSuffix(u.Path, "/v1/socket"); ok {
		base.Path = prefix
	}
	return base, nil
}

// httpClient returns an HTTP client that keeps no idle connections.
func (r *remote) httpClient() (*http.Client, error) {
	t := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if r.CA != "" {
		pem, err := os.ReadFile(r.CA)
		if err != nil {
			return nil, &usageError{fmt.Errorf("--ca: %w", err)}
		}
		pool, err := x509.SystemCertPool()
		if err != nil {
			pool = x509.NewCertPool()
		}
		if !pool.AppendCertsFromPEM(pem) {
			return nil, &usageError{errors.New("--ca: no certificate in the file")}
		}
		t.TLSClientConfig = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
	}
	return &http.Client{Transport: t}, nil
}

// problem returns the error of an answer that is no success: a [wire.Error] if the server sent a
// problem document.
func problem(resp *http.Response) error {
	raw, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	if err != nil {
		return &lostError{err}
	}
	var sent struct {
		Code         wire.Code `json:"code"`
		Title        string    `json:"title"`
		Detail       string    `json:"detail"`
		Fix          string    `json:"fix"`
		RetryAfterMs int64     `json:"retryAfterMs"`
	}
	if err := json.Unmarshal(raw, &sent); err != nil || sent.Code == "" {
		err := fmt.Errorf("the server responded with %s", resp.Status)
		if resp.StatusCode >= 500 {
			return &lostError{err}
		}
		return err
	}
	e := wire.Errorf(sent.Code, "%s", strings.TrimSpace(cmp.Or(sent.Detail, sent.Title)+". "+sent.Fix))
	e.Retry = time.Duration(sent.RetryAfterMs) * time.Millisecond
	return e
}

// connect returns a client of the server's socket. It logs the state of the connection to stderr,
// and tells away of it.
func (r *remote) connect(p *program, away *absence) (*client.Client, error) {
	httpClient, err := r.httpClient()
	if err != nil {
		return nil, err
	}
	level := slog.LevelInfo
	if r.Quiet {
		level = slog.LevelError
	}
	log := slog.New(slog.NewTextHandler(p.stderr, &slog.HandlerOptions{Level: level}))
	header := http.Header{}
	if r.Token != "" {
		header.Set("Authorization", "Bearer "+r.Token)
	}
	c, err := client.New(client.Options{
		URL: r.URL, Header: header, HTTPClient: httpClient, Logger: log,
		OnState: func(s client.State) {
			switch s.Status {
			case client.Connected:
				away.ends()
				log.Info("connected", "node", s.Node, "actor", s.Actor, "session", s.Session)
			case client.Waiting:
				if refused := (*wire.Error)(nil); errors.As(s.Err, &refused) && refused.Retry == 0 && !refused.Code.Info().Retry {
					away.end(s.Err)
				}
				away.begins(s.Err)
				log.Warn("not connected", "error", s.Err, "retry", s.Retry)
			}
		},
	})
	if err != nil {
		return nil, &usageError{err}
	}
	away.begins(errors.New("it does not respond"))
	return c, nil
}

// stopped is the reason for which a command ends by itself.
type stopped struct{ err error }

func (s *stopped) Error() string { return "stopped" }

// runUntilStopped runs a connection until ctx ends, and returns why a command has ended it.
func runUntilStopped(ctx context.Context, conn *client.Client) error {
	if err := conn.Run(ctx); err != nil {
		return err
	}
	if stop, ok := context.Cause(ctx).(*stopped); ok {
		return stop.err
	}
	return nil
}
