package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/server/config"
)

type tokenCmd struct {
	Config  string            `short:"c" help:"Configuration file with the JWT secret (default: tidewire.yaml, if present)." placeholder:"FILE"`
	Secret  string            `help:"JWT secret, at least 32 bytes. Set TIDEWIRE_AUTH_JWT_SECRET to keep it out of the process list."`
	Subject string            `help:"User id (the sub claim)." required:""`
	TTL     time.Duration     `help:"How long the token is valid." default:"1h" name:"ttl"`
	Claim   map[string]string `help:"Additional claims. A value may be JSON." placeholder:"NAME=VALUE" mapsep:"none"`
}

// Run prints an HS256 token.
func (c *tokenCmd) Run(p *program) error {
	claims := map[string]any{}
	secret := cmp.Or(c.Secret, p.getenv(config.EnvName("auth.jwt.secret")))
	if secret == "" {
		cfg, _, err := p.loader(c.Config).Load()
		if err != nil {
			return err
		}
		jwt := cfg.Auth.JWT
		secret = string(jwt.Secret)
		if jwt.Issuer != "" {
			claims["iss"] = jwt.Issuer
		}
		if audience := jwt.RequiredAudience(); len(audience) > 0 {
			claims["aud"] = audience
		}
	}
	if secret == "" {
		return &usageError{errors.New("the secret is missing: use --secret, " + config.EnvName("auth.jwt.secret") + " or a configuration that has it")}
	}
	if c.TTL <= 0 {
		return &usageError{errors.New("--ttl must be more than zero")}
	}
	if c.Subject == "" {
		return &usageError{errors.New("--subject is empty")}
	}
	for name, text := range c.Claim {
		if flag := map[string]string{"sub": "--subject", "exp": "--ttl"}[name]; flag != "" {
			return &usageError{fmt.Errorf("--claim %s: use %s", name, flag)}
		}
		claims[name] = text
		if json.Valid([]byte(text)) {
			claims[name] = json.RawMessage(text) // not decoded, because this would round numbers
		}
	}
	token, err := auth.Sign([]byte(secret), auth.Identity{Subject: c.Subject, Claims: claims, ExpiresAt: time.Now().Add(c.TTL)})
	if err != nil {
		return &usageError{err}
	}
	_, err = fmt.Fprintln(p.stdout, token)
	return err
}
