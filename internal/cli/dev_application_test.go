package cli

import (
	"encoding/base64"
	"net/http"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/wire"
)

const viewAsYAML = `
channels:
  - {pattern: 'user.{id}', guard: 'actor.id == params.id && actor.claims.sub == params.id', write: true}
  - {pattern: 'org', guard: 'actor.claims.org == 9007199254740993', write: true}
  - {pattern: 'members', guard: authenticated, write: true}
`

// viewAs returns the token with which the start page acts as a user.
func viewAs(pageToken, user string) string {
	return pageToken + "." + base64.RawURLEncoding.EncodeToString([]byte(user))
}

func TestViewAsAppliesTheGuardsWithEveryAuthentication(t *testing.T) {
	t.Parallel()
	const secret = "0123456789abcdef0123456789abcdef"
	for name, auth := range map[string]string{
		"none":              "",
		"JWT":               "auth: {jwt: {secret: " + secret + "}}",
		"identity provider": "auth: {jwt: {jwks_url: 'http://" + nobody(t) + "/keys', issuer: i, audience: a}}",
		"cookie sessions":   "app: {url: 'http://" + nobody(t) + "', secret: " + secret + ", ask: [connect]}",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := startDev(t, auth+viewAsYAML)
			ann := connect(t, d.url, viewAs(d.Token, `{"id":"ann","claims":{"org":9007199254740993,"tidewire.dev":"start"}}`))
			for _, channel := range []string{"user.ann", "org", "members"} {
				if err := publish(t, ann, channel); err != nil {
					t.Errorf("%s: %v", channel, err)
				}
			}
			wantCode(t, publish(t, ann, "user.bob"), wire.CodeTopicForbidden)
			wantCode(t, publish(t, ann, server.StateChannel), wire.CodeTopicForbidden)
			anonymous := connect(t, d.url, viewAs(d.Token, `{"id":"","claims":{}}`))
			wantCode(t, publish(t, anonymous, "members"), wire.CodeTopicForbidden)
		})
	}
}

func TestViewAsNeedsTheTokenOfThisStartPage(t *testing.T) {
	t.Parallel()
	const ann = `{"id":"ann","claims":{}}`
	d := startDev(t, viewAsYAML)
	for _, token := range []string{
		viewAs("start-page-", ann), viewAs(d.Token+"X", ann), viewAs(d.Token[:len(d.Token)-1], ann),
		viewAs(d.Token, `{"id":7,"claims":{}}`), viewAs(d.Token, `{"id":"ann","claims":[]}`), viewAs(d.Token, "{"), d.Token + ".!",
	} {
		wantCode(t, dialError(t, d.url, token), wire.CodeSocketUnauthenticated)
	}
	for _, yaml := range []string{"auth: {anonymous: true}", "auth: {jwt: {secret: 0123456789abcdef0123456789abcdef}}"} {
		s := serve(t, yaml+viewAsYAML, nil)
		for _, page := range []string{d.Token, "start-page-", ""} {
			wantCode(t, dialError(t, s.url, viewAs(page, ann)), wire.CodeSocketUnauthenticated)
		}
		if code, _ := get(t, s.url+"/dev.json"); code != http.StatusNotFound {
			t.Errorf("serve answers /dev.json with %d", code)
		}
	}
}

func TestDevNamesTheConsole(t *testing.T) {
	t.Parallel()
	d := startDev(t, viewAsYAML)
	if out := d.stdout.String(); !strings.Contains(out, d.url+"/console/") {
		t.Errorf("no console in %s", out)
	}
}
