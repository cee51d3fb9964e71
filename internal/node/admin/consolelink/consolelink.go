// Package consolelink signs and verifies the tokens of console sign-in links, and those of the
// sessions they open. Both are signed with a backend key, so every node can verify them and
// removing the key revokes them.
//
// A token is KIND.ISSUED.NONCE.MAC: the time is in Unix milliseconds, and the MAC is an HMAC-SHA256
// of what precedes it.
package consolelink

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	linkKind    = "twlink"
	sessionKind = "twsession"

	// The lifetime of a link plus the skew must stay below stream.KeyWindow, for which its use is
	// remembered.
	linkLifetime    = time.Minute
	clockSkew       = 30 * time.Second
	sessionLifetime = 12 * time.Hour
)

// Claim holds the [Token] in the identity of a link.
const Claim = "tidewire.link"

// Token is a verified link or session.
type Token struct {
	Issued time.Time
	Nonce  string
	// Session is the token that a link is exchanged for. It is empty for a session.
	Session string
}

// New returns the token of a new link.
func New(key string) string { return sign(key, linkKind, time.Now().UnixMilli(), rand.Text()) }

func sign(key, kind string, issued int64, nonce string) string {
	text := fmt.Sprintf("%s.%d.%s.", kind, issued, nonce)
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(text))
	return text + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// Verify reports whether a token was signed with key and is valid now. The caller makes sure that a
// link is used once.
func Verify(key, token string) (Token, bool) {
	parts := strings.SplitN(token, ".", 4)
	if key == "" || len(parts) != 4 || parts[0] != linkKind && parts[0] != sessionKind {
		return Token{}, false
	}
	kind, nonce := parts[0], parts[2]
	issued, err := strconv.ParseInt(parts[1], 10, 64)
	if err != nil || !hmac.Equal([]byte(token), []byte(sign(key, kind, issued, nonce))) {
		return Token{}, false
	}
	t, lifetime := Token{Issued: time.UnixMilli(issued), Nonce: nonce}, sessionLifetime
	if kind == linkKind {
		t.Session, lifetime = sign(key, sessionKind, issued, nonce), linkLifetime
	}
	if age := time.Since(t.Issued); age < -clockSkew || age >= lifetime {
		return Token{}, false
	}
	return t, true
}
