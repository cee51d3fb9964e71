package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/cmd/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/claims"
)

// issuers fetches the key set of each issuer.
func (d *doctor) issuers(ctx context.Context, s *server.Server, cfg config.Config) {
	for i, v := range cfg.Auth.Verifiers() {
		if v.Secret != "" {
			continue
		}
		err := s.Issuers[i].Load(ctx)
		if err == nil {
			err = s.Issuers[i].KeyStatus().Err // An empty file loads, but verifies nothing.
		}
		if err != nil {
			d.fail(server.FixForKeys(err), "%s: cannot load the keys: %v", v.Key, err)
			continue
		}
		d.say("ok", "%s: keys loaded", v.Key)
		if len(v.Audience) == 0 && !s.Issuers[i].RequiresRecipient() {
			d.say("warn", "%s: no audience, so tokens that these keys sign for other applications are accepted", v.Key)
			d.say("", "fix: set audience, or if the tokens have no aud, test azp or client_id in require")
		}
	}
}

// token explains the server's decision about a token, and the claims that SQL rules read from it.
func (d *doctor) token(ctx context.Context, s *server.Server, cfg config.Config, token string, stdin io.Reader) {
	if token == "-" {
		text, err := io.ReadAll(io.LimitReader(stdin, server.MaxHeaderBytes))
		if err != nil {
			d.fail("", "token: %v", err)
			return
		}
		token = string(text)
	}
	token = strings.TrimPrefix(strings.TrimSpace(token), "Bearer ")
	id, err := s.Tokens.Verify(ctx, token)
	if err != nil {
		d.fail("", "token: %v", err)
		d.describeToken(token)
		return
	}
	d.say("ok", "token: accepted as actor %q", id.Subject)
	d.describeToken(token)
	var rules []string
	for _, r := range cfg.Rules {
		rules = append(rules, r.Where)
	}
	for _, e := range cfg.Entities {
		rules = append(rules, e.Visible, e.Write)
	}
	for _, q := range cfg.Queries {
		rules = append(rules, q.Visible, q.Where, q.SQL)
	}
	for _, set := range cfg.Sets {
		rules = append(rules, set.SQL)
	}
	for _, m := range cfg.Mutations {
		rules = append(rules, fmt.Sprint(m.Insert, m.Upsert, m.Update, m.Increment, m.Steps, m.SQL), m.Require)
	}
	for _, path := range claims.FindPaths(strings.Join(rules, " ")) {
		if value, found := claims.Lookup(id.Claims, path); found {
			d.say("ok", "token: $actor.%s is %s", claims.FormatPath(path), claimText(value))
		} else {
			d.say("warn", "token: $actor.%s is missing and counts as NULL", claims.FormatPath(path))
		}
	}
}

// describeToken prints what a JWT says, without its signature.
func (d *doctor) describeToken(token string) {
	claims := jwt.MapClaims{}
	parsed, _, err := jwt.NewParser(jwt.WithJSONNumber()).ParseUnverified(token, claims)
	if errors.Is(err, jwt.ErrTokenMalformed) {
		d.say("", "it is not a signed JWT")
		return
	}
	d.say("", "header: %s", claimText(parsed.Header))
	d.say("", "claims: %s", claimText(claims))
	if exp, _ := claims.GetExpirationTime(); exp != nil {
		d.say("", "exp is %v from now", time.Until(exp.Time).Round(time.Second))
	}
	if nbf, _ := claims.GetNotBefore(); nbf != nil {
		d.say("", "nbf is %v from now", time.Until(nbf.Time).Round(time.Second))
	}
}

func claimText(value any) []byte {
	text, _ := json.Marshal(value) // it was decoded from JSON
	return text
}
