package checks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/server"
)

// issuers fetches the key set of each issuer.
func (x *examination) issuers(ctx context.Context) {
	for i, v := range x.cfg.Auth.Verifiers() {
		if v.Secret != "" {
			continue
		}
		err := x.server.Issuers[i].Load(ctx)
		if err == nil {
			err = x.server.Issuers[i].KeyStatus().Err // An empty file loads, but verifies nothing.
		}
		if err != nil {
			x.fail("KEYS_UNAVAILABLE", v.Key,
				fmt.Sprintf("%s: cannot load the keys: %v", v.Key, err),
				server.FixForKeys(err))
			continue
		}
		x.passed("%s: keys loaded", v.Key)
	}
}

// token explains the server's decision about a token, and the claims that SQL rules read from it.
func (x *examination) token(ctx context.Context) {
	token := x.probing.Token
	if token == "" {
		return
	}
	if token == "-" {
		text, err := io.ReadAll(io.LimitReader(x.probing.Stdin, server.MaxHeaderBytes))
		if err != nil {
			x.fail("TOKEN_REJECTED", "token",
				fmt.Sprintf("token: %v", err),
				"pass the token on standard input, or as the value of --token")
			return
		}
		token = string(text)
	}
	token = strings.TrimPrefix(strings.TrimSpace(token), "Bearer ")
	id, err := x.server.Tokens.Verify(ctx, token)
	if err != nil {
		x.fail("TOKEN_REJECTED", "token",
			fmt.Sprintf("token: %v", err),
			"get a new token, or correct auth to match its issuer")
		x.describeToken(token)
		return
	}
	x.passed("token: accepted as actor %q", id.Subject)
	x.describeToken(token)
	var rules []string
	for _, r := range x.cfg.Rules {
		rules = append(rules, r.Where)
	}
	for _, e := range x.cfg.Entities {
		rules = append(rules, e.Visible, e.Write)
	}
	for _, q := range x.cfg.Queries {
		rules = append(rules, q.Visible, q.Where, q.SQL)
	}
	for _, set := range x.cfg.Sets {
		rules = append(rules, set.SQL)
	}
	for _, m := range x.cfg.Mutations {
		rules = append(rules, fmt.Sprint(m.Insert, m.Upsert, m.Update, m.Increment, m.Decrement, m.Steps, m.SQL), m.Require, m.Where)
	}
	for _, path := range claims.FindPaths(strings.Join(rules, " ")) {
		if value, found := claims.Lookup(id.Claims, path); found {
			x.passed("token: $actor.%s is %s", claims.FormatPath(path), claimText(value))
		} else {
			x.warn("CLAIM_MISSING", claims.FormatPath(path),
				fmt.Sprintf("token: $actor.%s is missing and counts as NULL", claims.FormatPath(path)),
				"add the claim to the token, or correct its name in the rule")
		}
	}
}

// describeToken prints what a JWT says, without its signature.
func (x *examination) describeToken(token string) {
	claims := jwt.MapClaims{}
	parsed, _, err := jwt.NewParser(jwt.WithJSONNumber()).ParseUnverified(token, claims)
	if errors.Is(err, jwt.ErrTokenMalformed) {
		x.detail("it is not a signed JWT")
		return
	}
	x.detail("header: %s", claimText(parsed.Header))
	x.detail("claims: %s", claimText(claims))
	if exp, _ := claims.GetExpirationTime(); exp != nil {
		x.detail("exp is %v from now", time.Until(exp.Time).Round(time.Second))
	}
	if nbf, _ := claims.GetNotBefore(); nbf != nil {
		x.detail("nbf is %v from now", time.Until(nbf.Time).Round(time.Second))
	}
}

func claimText(value any) []byte {
	text, _ := json.Marshal(value) // it was decoded from JSON
	return text
}
