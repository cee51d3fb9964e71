package cli

import (
	"strings"
	"testing"
)

func TestAuthThatAcceptsForeignTokensIsRefused(t *testing.T) {
	t.Parallel()
	const (
		keys = "jwks_url: 'https://login.invalid/keys'"
		a    = "issuer: 'https://a.invalid', audience: app"
		b    = "issuer: 'https://b.invalid', audience: app"
	)
	for auth, want := range map[string]string{
		"jwt: {" + keys + "}":                                     "auth.jwt: audience is missing",
		"jwt: {" + keys + ", audience: []}":                       "auth.jwt: audience is missing",
		"jwt: {" + keys + ", require: actor.claims.level == 1}":   "auth.jwt: audience is missing",
		"issuers: [{issuer: 'https://a.invalid'}]":                "auth.issuers[0]: audience is missing",
		"jwt: {" + keys + ", audience: '*'}":                      "",
		"jwt: {" + keys + ", require: actor.claims.azp == 'app'}": "",
		"jwt: {secret: " + jwtSecret + "}":                        "",
		"issuers: [{" + a + "}, {" + b + "}]":                     "auth.issuers[1]: actor_prefix is missing",
		"{jwt: {" + a + "}, issuers: [{" + b + "}]}":              "auth.issuers[0]: actor_prefix is missing",
		"issuers: [{" + a + "}, {" + b + ", actor_prefix: 'b:'}]": "",
		"issuers: [{" + a + "}, {" + b + ", actor_prefix: ''}]":   "",
	} {
		path := file(t, "tidewire.yaml", "auth:\n  "+auth)
		for _, command := range [][]string{{"check"}, {"serve", "--print-config"}} {
			_, _, err := tw(t, nil, append(command, "-c", path)...)
			switch {
			case want == "" && err != nil:
				t.Errorf("%s with %s: %v", command[0], auth, err)
			case want != "" && (err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "line 2")):
				t.Errorf("%s with %s: got %v, want %q in line 2", command[0], auth, err, want)
			}
		}
	}
}
