package cli

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/golang-jwt/jwt/v5"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/testenv"
)

// listener has every kind of long-lived request open with one credential.
type listener struct {
	socket          raw // no conn for a backend key
	events, objects io.Reader
}

func listenWith(t *testing.T, url, credential string, backend bool) (l listener) {
	t.Helper()
	open := func(path string) io.Reader {
		ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
		t.Cleanup(cancel)
		r := orPanic(http.NewRequestWithContext(ctx, http.MethodGet, url+path, nil))
		r.Header = http.Header{"Authorization": {"Bearer " + credential}, "Accept": {"text/event-stream"}}
		r.Close = true
		resp := orPanic(http.DefaultClient.Do(r))
		t.Cleanup(func() { _ = resp.Body.Close() })
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("GET %s = %s", path, resp.Status)
		}
		return resp.Body
	}
	l.events, l.objects = open("/v1/channels/a/events"), open("/v1/objects/o/log")
	if !backend {
		l.socket = rawClient(t, url, credential)
		l.socket.say(`{"type":"hello","protocol":1}`, `{"type":"subscribe","sid":"a","channel":"a"}`)
		l.socket.await("subscribed")
	}
	return l
}

// gets reads a stream until it has the text or ends.
func gets(t *testing.T, stream io.Reader, text string) bool {
	t.Helper()
	var all strings.Builder
	for !strings.Contains(all.String(), text) {
		if _, err := io.CopyN(&all, stream, 1); err == io.EOF {
			return false
		} else if err != nil {
			t.Fatal(err)
		}
	}
	return true
}

// want checks that all requests get the text, or that all end without it.
func (l listener) want(t *testing.T, text string, open bool) {
	t.Helper()
	if events, objects := gets(t, l.events, text), gets(t, l.objects, text); events != open || objects != open {
		t.Errorf("the channel stream got the message: %v, the object stream: %v; want %v", events, objects, open)
	}
	if l.socket.conn == nil {
		return
	}
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	for {
		_, frame, err := l.socket.conn.Read(ctx)
		if err == nil && !strings.Contains(string(frame), text) {
			continue
		}
		if open && err != nil || !open && websocket.CloseStatus(err) != websocket.StatusPolicyViolation {
			t.Errorf("the socket got %s, %v; want it open: %v", frame, err, open)
		}
		return
	}
}

func TestReloadEndsOnlyTheConnectionsOfARemovedCredential(t *testing.T) {
	t.Parallel()
	const gone, kept = "gone-0123456789-0123456789-0123456789", "kept-0123456789-0123456789-0123456789"
	expires := time.Now().Add(time.Hour)
	withSecret := func(secret string) string {
		return orPanic(auth.Sign([]byte(secret), auth.Identity{Subject: "ann", ExpiresAt: expires}))
	}
	keyOf := func(name string) ed25519.PrivateKey { return ed25519.NewKeyFromSeed([]byte(name)[:ed25519.SeedSize]) }
	withKey := func(kid string) func(string) string {
		return func(name string) string {
			token := jwt.NewWithClaims(jwt.SigningMethodEdDSA, jwt.MapClaims{"sub": "ann", "exp": expires.Unix()})
			if kid != "" {
				token.Header["kid"] = strings.ReplaceAll(kid, "NAME", name)
			}
			return orPanic(token.SignedString(keyOf(name)))
		}
	}
	jwk := func(kid, name string) string {
		x := base64.RawURLEncoding.EncodeToString(keyOf(name).Public().(ed25519.PublicKey))
		return fmt.Sprintf(`{"kty":"OKP","crv":"Ed25519","kid":%q,"x":%q}`, kid, x)
	}
	both := jwk(gone, gone) + "," + jwk(kept, kept)
	for name, c := range map[string]struct {
		auth, backend string
		remove        string // from the configuration
		keys, after   string // of the key set
		credential    func(string) string
	}{
		"API key":            {auth: "api_keys: [{name: svc, key: GONE}, {name: svc, key: KEPT}]", remove: "{name: svc, key: GONE}, "},
		"backend key":        {backend: "{name: shop, key: GONE}, {name: shop, key: KEPT}, ", remove: "{name: shop, key: GONE}, "},
		"secret":             {auth: "jwt: {secret: KEPT, previous_secrets: [GONE]}", remove: "GONE", credential: withSecret},
		"key":                {auth: "jwt: {jwks_file: JWKS, audience: '*'}", keys: both, after: jwk(kept, kept), credential: withKey("NAME")},
		"key of the same ID": {auth: "jwt: {jwks_file: JWKS, audience: '*'}", keys: both, after: jwk(gone, jwtSecret) + "," + jwk(kept, kept), credential: withKey("NAME")},
		"key that has no ID": {auth: "jwt: {jwks_file: JWKS, audience: '*'}", keys: both, after: jwk(kept, kept), credential: withKey("")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			jwks := file(t, "jwks.json", `{"keys":[`+c.keys+`]}`)
			fill := strings.NewReplacer("GONE", gone, "KEPT", kept, "JWKS", jwks).Replace
			s := serveYAML(t, fill(`
addr: 127.0.0.1:0
timing: {drain_window: 0s, object_event: 15m}
streams: {objects: memory}
auth: {`+c.auth+`}
backend_keys: [`+c.backend+`{name: root, key: `+reloadKey+`, role: admin}]
channels: [{pattern: a, guard: public}]
objects: [{pattern: o, guard: public}]
`))
			if c.credential == nil {
				c.credential = func(key string) string { return key }
			}
			revoked, other := listenWith(t, s.url, c.credential(gone), c.backend != ""), listenWith(t, s.url, c.credential(kept), c.backend != "")
			if c.remove != "" {
				s.edit(fill(c.remove), "")
			}
			orPanic(0, os.WriteFile(jwks, []byte(`{"keys":[`+c.after+`]}`), 0o600))
			s.want(reloadKey, "POST /v1/config/reload", http.StatusOK, "!pending")
			for path, field := range map[string]string{"/v1/channels/a/messages": "data", "/v1/objects/o/log": "text"} {
				if status, body := callAPI(t, "POST", s.url+path, reloadKey, "", `{"`+field+`":"afterwards"}`); status >= 300 {
					t.Fatalf("POST %s = %d %s", path, status, body)
				}
			}
			revoked.want(t, "afterwards", false)
			other.want(t, "afterwards", true)
		})
	}
}
