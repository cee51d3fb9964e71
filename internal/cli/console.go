package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/tidewire/tidewire/internal/node/admin/consolelink"
	"github.com/tidewire/tidewire/internal/server"
)

// consoleCmd is `tidewire console`.
type consoleCmd struct {
	Name   string `arg:"" optional:"" help:"Name of the backend key to sign in as (default: the key in TIDEWIRE_KEY, or the only one with a console role)."`
	Config string `short:"c" help:"Configuration file with the key (default: tidewire.yaml, if present)." placeholder:"FILE"`
	URL    string `help:"Server URL for the browser (default: TIDEWIRE_URL, or the configured address). It may have a path prefix." placeholder:"URL"`
}

// Run prints a sign-in link. It does not contact the server.
func (c *consoleCmd) Run(p *program) error {
	key, err := c.key(p)
	if err != nil {
		return err
	}
	address := cmp.Or(c.URL, p.getenv("TIDEWIRE_URL"))
	if address == "" {
		if address, err = (&healthCmd{Config: c.Config}).local(p); err != nil {
			return err
		}
	}
	base, err := (&remote{URL: address}).base()
	if err != nil {
		return err
	}
	given, _ := url.Parse(address) // base has parsed it
	base.Path = strings.TrimRight(strings.TrimSuffix(given.Path, "/v1/socket"), "/") + "/console/"
	base.Fragment = "link=" + consolelink.New(key) // a fragment reaches no access log
	_, err = fmt.Fprintln(p.stdout, base)
	return err
}

func (c *consoleCmd) key(p *program) (string, error) {
	if key := p.getenv("TIDEWIRE_KEY"); key != "" && c.Name == "" && c.Config == "" {
		return key, nil
	}
	cfg, _, err := p.loader(c.Config).Load()
	if err != nil {
		return "", err
	}
	var names []string
	var secret string
	for _, key := range cfg.BackendKeys {
		if server.OpensConsole(key) {
			if names, secret = append(names, key.Name), string(key.Key); key.Name == c.Name {
				return secret, nil
			}
		}
	}
	switch {
	case len(names) == 0:
		err = errors.New("no key in backend_keys has the role view, read or admin; `tidewire dev` serves /console/ without one")
	case c.Name != "":
		err = fmt.Errorf("no key of that name may use the console; choose one of %q", names)
	case len(names) > 1:
		err = fmt.Errorf("several keys may use the console; run `tidewire console NAME` with one of %q", names)
	default:
		return secret, nil
	}
	return "", &usageError{err}
}
