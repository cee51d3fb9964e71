package client

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/wire"
)

// Author identifies who made a write, without containing a credential. The zero value is unknown.
type Author struct {
	// Confirmed means that the server has named Actor and Identity, the fingerprint of the claims
	// that its rules read.
	Confirmed bool   `json:"confirmed,omitempty"`
	Actor     string `json:"actor,omitempty"`
	Identity  string `json:"identity,omitempty"`
	// Until then, Credential is a hash of the token, and Claims the fingerprint of a JWT's claims.
	Credential string `json:"credential,omitempty"`
	Claims     string `json:"claims,omitempty"`
}

// authorOf returns what an Authorization header tells without the server. It verifies nothing.
func authorOf(authorization string) Author {
	sum := sha256.Sum256([]byte(authorization))
	a := Author{Credential: hex.EncodeToString(sum[:8])}
	if parts := strings.Split(authorization, "."); len(parts) == 3 {
		var all map[string]any
		if text, err := base64.RawURLEncoding.DecodeString(parts[1]); err == nil && json.Unmarshal(text, &all) == nil {
			a.Claims = claims.Fingerprint(append(slices.Sorted(maps.Keys(all)), claims.All), all)
		}
	}
	return a
}

func hashes(fingerprint string) map[string]string {
	out := map[string]string{}
	for pair := range strings.SplitSeq(fingerprint, ",") {
		name, hash, _ := strings.Cut(pair, ":")
		out[name] = hash
	}
	return out
}

// sameClaims reports whether two JWTs agree on the subject and on the claims in an identity.
func sameClaims(a, b Author, identity string) bool {
	x, y := hashes(a.Claims), hashes(b.Claims)
	for name := range hashes("sub," + identity) {
		if x[name] != y[name] {
			return false
		}
	}
	return true
}

// login is what the client knows of its credential.
type login struct {
	token Author // from the credential alone; zero before there is one
	named Author // from the server, perhaps for an earlier credential that looked no different
	fresh bool   // named is for this credential
}

func (l *login) use(authorization string) {
	token := authorOf(authorization)
	if !sameClaims(token, l.token, claims.All) {
		l.named = Author{}
	}
	l.token, l.fresh = token, l.fresh && token == l.token
}

func (l *login) confirm(authorization, actor, identity string) {
	if authorOf(authorization) == l.token {
		l.named, l.fresh = Author{Confirmed: true, Actor: actor, Identity: identity}, true
	}
}

// complete returns the author of a write with what has become known since it was made.
func (l login) complete(a Author) Author {
	switch {
	case a != Author{} && a != l.token:
		return a
	case l.named.Confirmed:
		return l.named
	}
	return l.token
}

func (c *Client) currentLogin() login {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.login
}

// checkAuthor rejects a credential of someone other than a write's author. The server itself
// compares the claims of a confirmed author.
func (c *Client) checkAuthor(ctx context.Context, header http.Header, a Author, wait time.Duration) error {
	token, l := authorOf(header.Get("Authorization")), c.currentLogin()
	if !a.Confirmed && (a == token || a.Claims == "") {
		return nil
	}
	now := l.named
	if !l.fresh || l.token != token {
		answer, err := c.request(ctx, header, "", []byte(noWrites), wait)
		if err != nil {
			return unsent(err)
		}
		now = answer.Author
	}
	if a.Confirmed && a.Actor == now.Actor || !a.Confirmed && sameClaims(a, token, now.Identity) {
		return nil
	}
	return &Refused{Code: wire.CodeIdentityChanged, Message: "the write was made by another user or with other claims than the token has"}
}
