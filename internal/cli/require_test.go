package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/wire"
)

func TestDocumentedRecipesRejectWhatTheProviderWould(t *testing.T) {
	t.Parallel()
	guide := fileText("../../docs/guides/auth.md")
	for _, c := range []struct {
		provider, path, claims string
		accepted               bool
	}{
		{"Clerk", "", `"azp":"https://app.example.com","sts":"active"`, true},
		{"Clerk", "", `"azp":"https://app.example.com"`, true},
		{"Clerk", "", `"azp":"https://app.example.com","sts":"pending"`, false},
		{"Clerk", "", `"azp":"https://other.example.com","sts":"active"`, false},
		{"Clerk", "", `"sts":"active"`, false},
		{"Supabase", "/auth/v1", `"aud":"authenticated","is_anonymous":false`, true},
		{"Supabase", "/auth/v1", `"aud":"authenticated","is_anonymous":true`, false},
	} {
		p := newProvider(t, c.path, "ES256")
		yaml := "streams: {objects: memory}\nauth:\n  jwt: " + p.localize(regexp.MustCompile(`\| ` + c.provider + " \\| `(.*)` \\| `").FindStringSubmatch(guide)[1])
		token := p.sign(c.claims)
		out, _, err := twStdin(t, nil, token, "doctor", "--token", "-", "-c", writeConfig(t, yaml))
		if (err == nil) != c.accepted || strings.Contains(out, "auth.jwt.require") == c.accepted {
			t.Errorf("%s with %s: %v\n%s", c.provider, c.claims, err, out)
		}
		if !c.accepted {
			wantCode(t, dialError(t, serve(t, yaml, nil).url, token), wire.CodeSocketUnauthenticated)
		}
	}
}

func TestMistakesInRequireAreRejected(t *testing.T) {
	t.Parallel()
	for auth, want := range map[string]string{
		"jwt: {secret: " + jwtSecret + ", require: 'claims.a == 1'}":     "auth.jwt.require: line 1, column 1: undeclared reference",
		"jwt: {secret: " + jwtSecret + ", require: }":                    "require is empty",
		"issuers: [{issuer: a, secret: " + jwtSecret + ", require: ''}]": "require is empty",
		"jwt: {require: 'true'}":                                         "auth.jwt needs secret",
	} {
		if _, _, err := tw(t, nil, "check", "-c", writeConfig(t, "auth: {"+auth+"}")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", auth, err, want)
		}
	}
}
