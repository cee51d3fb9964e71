package endpoints

import (
	"encoding/base64"
	"net/http"
	"regexp"
	"slices"
	"time"
)

// secureCookie matches a decoded value of gorilla/securecookie, which is "time|data|signature".
var secureCookie = regexp.MustCompile(`^\d+\|[\w=-]+\|`)

// dropRenewedCookies removes the cookies with which a live response would renew a session. A new
// cookie passes, and so does a session's new key, without which the user would be logged out.
func dropRenewedCookies(header http.Header, r *http.Request) {
	header["Set-Cookie"] = slices.DeleteFunc(header["Set-Cookie"], func(line string) bool {
		sent, err := http.ParseSetCookie(line)
		if err != nil || isDeletion(sent) {
			return false
		}
		received, err := r.Cookie(sent.Name)
		if err != nil {
			return false
		}
		// gorilla/sessions keeps the session and its flash messages in a value that changes with
		// each save. A request for JSON may be the user's own, whose changes must not be lost.
		isRefresh := r.Header.Get(liveHeader) == liveRefresh
		return sent.Value == received.Value || isRefresh && isSecureCookie(sent.Value)
	})
}

func isDeletion(c *http.Cookie) bool {
	return c.MaxAge < 0 || !c.Expires.IsZero() && c.Expires.Before(time.Now())
}

func isSecureCookie(value string) bool {
	decoded, err := base64.URLEncoding.DecodeString(value)
	return err == nil && secureCookie.Match(decoded)
}
