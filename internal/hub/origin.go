package hub

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

// OriginAllowed reports whether a page of the request's origin may connect. A page of the same host
// may, and so may a request without an Origin header, which comes from no browser. Other origins
// need an entry in allowed: an origin such as "https://app.example.com", a pattern such as
// "https://*.example.com" where * is one or more labels, "https://app-*.example.com" where it is a
// part of the first label, "http://localhost:*" for any port, "null", or "*" for all.
func OriginAllowed(r *http.Request, allowed []string) bool {
	origin := r.Header.Get("Origin")
	if origin == "" {
		return true
	}
	if u, err := url.Parse(origin); err == nil && u.Host != "" && strings.EqualFold(u.Host, r.Host) {
		return true
	}
	for _, a := range allowed {
		if a == "*" || matchOrigin(strings.ToLower(strings.TrimSuffix(a, "/")), strings.ToLower(origin)) {
			return true
		}
	}
	return false
}

func matchOrigin(pattern, origin string) bool {
	u, err := url.Parse(origin)
	if pattern == origin || err != nil {
		return pattern == origin
	}
	pattern, sameScheme := strings.CutPrefix(pattern, u.Scheme+"://")
	pattern, anyPort := strings.CutSuffix(pattern, ":*")
	host := u.Host
	if anyPort {
		host = strings.TrimSuffix(host, ":"+u.Port())
	}
	before, after, wildcard := strings.Cut(pattern, "*")
	if !sameScheme || !wildcard {
		return sameScheme && anyPort && host == pattern
	}
	host, starts := strings.CutPrefix(host, before)
	host, ends := strings.CutSuffix(host, after)
	return starts && ends && strings.Contains(after, ".") && (strings.HasPrefix(pattern, "*.") || !strings.Contains(host, "."))
}

// wildcardLabel matches a first label with a wildcard. A partial one needs two more labels, since
// anyone can register a match of *example.com.
var wildcardLabel = regexp.MustCompile(`://(\*|[\w-]*\*[\w-]*\.[\w-]+)\.`)

// CheckOrigins reports an entry that [OriginAllowed] would never match.
func CheckOrigins(allowed []string) error {
	for _, a := range allowed {
		if a == "*" || a == "null" {
			continue
		}
		u, err := url.Parse(wildcardLabel.ReplaceAllString(strings.TrimSuffix(strings.TrimSuffix(a, "/"), ":*"), "://x."))
		if err != nil || u.Scheme == "" || u.Host == "" || u.User != nil || u.Path != "" || u.RawQuery != "" || u.Fragment != "" || strings.Contains(u.Host, "*") {
			return fmt.Errorf("hub: origin %q: want scheme://host[:port], scheme://*.host, null or *", a)
		}
	}
	return nil
}
