package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/forwarded"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/server/celrules"
)

// JWT configures the verification of one issuer's tokens.
type JWT struct {
	Secret          Secret        `koanf:"secret" yaml:"secret"`
	SecretEnv       string        `koanf:"secret_env" yaml:"secret_env"`
	PreviousSecrets []Secret      `koanf:"previous_secrets" yaml:"previous_secrets"`
	JWKSURL         string        `koanf:"jwks_url" yaml:"jwks_url"`
	JWKSFile        string        `koanf:"jwks_file" yaml:"jwks_file"`
	Issuer          string        `koanf:"issuer" yaml:"issuer"`
	Audience        []string      `koanf:"audience" yaml:"audience"`
	Leeway          time.Duration `koanf:"leeway" yaml:"leeway"`
	ActorPrefix     *string       `koanf:"actor_prefix" yaml:"actor_prefix,omitempty"` // nil if it is not written
	Require         string        `koanf:"require" yaml:"require,omitempty"`
}

func (j JWT) sources() int {
	return len(slices.DeleteFunc([]string{string(j.Secret), j.JWKSURL, j.JWKSFile}, func(s string) bool { return s == "" }))
}

// Discovers reports whether the keys are found through OpenID Connect discovery.
func (j JWT) Discovers() bool {
	return j.sources() == 0 && (strings.HasPrefix(j.Issuer, "https://") || strings.HasPrefix(j.Issuer, "http://"))
}

// Enabled reports whether tokens are verified.
func (j JWT) Enabled() bool { return j.sources() > 0 || j.Discovers() }

// anyAudience is the audience that accepts the tokens of all applications.
const anyAudience = "*"

// RequiredAudience returns the values of aud of which a token needs one. Nil accepts any token.
func (j JWT) RequiredAudience() []string {
	if slices.Contains(j.Audience, anyAudience) {
		return nil
	}
	return j.Audience
}

// Prefix returns what is put before the subject of a token.
func (j JWT) Prefix() string {
	if j.ActorPrefix == nil {
		return ""
	}
	return *j.ActorPrefix
}

// ignoresRecipient reports whether nothing says for which application a token must be, although its
// keys may also sign for others.
func (j JWT) ignoresRecipient() bool {
	if j.Secret != "" || len(j.Audience) > 0 {
		return false
	}
	if j.Require == "" {
		return true
	}
	condition, err := celrules.NewCondition(j.Require) // The server reports an invalid one.
	return err == nil && !condition.Mentions("aud", "azp", "client_id")
}

// Verifier is a [JWT] with its key in the configuration.
type Verifier struct {
	Key string
	*JWT
}

// Verifiers returns auth.jwt, if it is set, and auth.issuers.
func (a *Auth) Verifiers() (all []Verifier) {
	if j := &a.JWT; j.sources()+len(j.SecretEnv)+len(j.Issuer)+len(j.Audience)+len(j.PreviousSecrets)+len(j.Require) > 0 {
		all = append(all, Verifier{"auth.jwt", j})
	}
	for i := range a.Issuers {
		all = append(all, Verifier{fmt.Sprintf("auth.issuers[%d]", i), &a.Issuers[i]})
	}
	return all
}

func (a *Auth) check() error {
	for _, name := range a.OptionalClaims {
		if strings.TrimSpace(name) == "" || strings.HasPrefix(name, "$actor.") || strings.HasPrefix(name, "actor.claims.") {
			return Errorf("auth.optional_claims has %q, want only the name or path of a claim, such as link or o.id", name)
		}
	}
	for _, v := range a.Verifiers() {
		switch {
		case v.sources() > 1:
			return Errorf("%s: secret, jwks_url and jwks_file exclude each other", v.Key)
		case !v.Enabled():
			return Errorf("%s needs secret, secret_env, jwks_url, jwks_file, or an issuer URL for discovery", v.Key)
		case v.Issuer == "" && v.JWT != &a.JWT:
			return Errorf("%s: issuer is missing", v.Key)
		case v.ignoresRecipient():
			return Errorf(`%s: audience is missing, so the tokens of other applications would be accepted; `+
				`write audience: with the aud of your tokens, or test azp or client_id in require, `+
				`or write audience: "*" to accept them all`, v.Key)
		}
	}
	unprefixed := slices.DeleteFunc(a.Verifiers(), func(v Verifier) bool { return v.ActorPrefix != nil })
	if len(unprefixed) > 1 {
		return Errorf(`%s: actor_prefix is missing, so its users would get the rows of those with the same sub in %s; `+
			`write one such as actor_prefix: "staff:", or actor_prefix: "" if they are the same users`,
			unprefixed[1].Key, unprefixed[0].Key)
	}
	return nil
}

// HasClaims reports whether any actor can have claims.
func (c *Config) HasClaims() bool { return len(c.Auth.Verifiers()) > 0 || c.App.Authenticates() }

// Policies returns the CEL policies that apply to a query. They may be empty.
func (c *Config) Policies(q declared.Query) []string {
	if i := slices.IndexFunc(c.Entities, func(e declared.Entity) bool { return e.Name == q.Entity }); i >= 0 {
		return []string{q.Policy, c.Entities[i].Policy}
	}
	return []string{q.Policy}
}

// Proxies returns trusted_proxies.
func (c *Config) Proxies() []netip.Prefix {
	networks, _ := forwarded.Networks(c.TrustedProxies) // validated by check
	return networks
}
