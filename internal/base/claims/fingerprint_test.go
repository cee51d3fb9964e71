package claims_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/base/claims"
)

type object = map[string]any

var (
	member   = object{"o": object{"id": "acme", "rol": "member"}, "plan": "free", "exp": 1}
	promoted = object{"o": object{"id": "acme", "rol": "admin"}, "plan": "free", "exp": 2}
	moved    = object{"o": object{"id": "globex", "rol": "member"}, "plan": "free"}
	orgID    = claims.Key([]string{"o", "id"})
)

func TestMatch(t *testing.T) {
	type org struct {
		ID int64 `json:"id"`
	}
	for name, c := range map[string]struct {
		keys       []string
		made, sent object
		want       bool
	}{
		"another member changes":     {[]string{orgID, "plan"}, member, promoted, true},
		"the member changes":         {[]string{orgID}, member, moved, false},
		"the claim disappears":       {[]string{orgID}, member, nil, false},
		"the claim appears":          {[]string{orgID}, nil, member, false},
		"another claim changes":      {[]string{orgID, "exp"}, member, promoted, false},
		"one of two members changes": {[]string{orgID, claims.Key([]string{"o", "rol"})}, member, promoted, false},
		"the whole is also read":     {[]string{"o", orgID}, member, promoted, false},
		"all claims are read":        {[]string{claims.All, orgID}, member, promoted, false},
		"a name has a dot":           {[]string{"o.id"}, object{"o.id": 1}, object{"o.id": 2}, false},
		"a struct has a large id":    {[]string{orgID}, object{"o": org{1 << 60}}, object{"o": org{1<<60 + 1}}, false},
		"a map has another type":     {[]string{orgID}, member, object{"o": map[string]string{"id": "acme"}}, true},
	} {
		made := claims.FingerprintKeys(c.keys, c.made)
		if got := claims.Match(made, c.sent); got != c.want || !claims.Match(made, c.made) {
			t.Errorf("%s: Match(%q) = %v, want %v", name, made, got, c.want)
		}
	}
}

// Clients have stored these fingerprints, which the release e2545df computed.
func TestReleasedFingerprintsStillMatch(t *testing.T) {
	for stored, keys := range map[string][]string{
		"o:05c7ccba8d2e2d4d,plan:3e07f22f81c02a1d": {"o", "plan"},
		"*:58da80aee274c8ae":                       {claims.All},
	} {
		if got := claims.FingerprintKeys(keys, member); got != stored {
			t.Errorf("FingerprintKeys(%q) = %q, want %q", keys, got, stored)
		}
		if !claims.Match(stored, member) || claims.Match(stored, promoted) || claims.Match(stored, moved) {
			t.Errorf("%q does not match exactly the claims that it was made with", stored)
		}
	}
}

// A released server takes the name of every pair for a top-level claim.
func TestReleasedServersCompareTheWholeClaim(t *testing.T) {
	made := claims.FingerprintKeys([]string{orgID}, member)
	var names []string
	for pair := range strings.SplitSeq(made, ",") {
		escaped, _, _ := strings.Cut(pair, ":")
		name, err := url.PathUnescape(escaped)
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, name)
	}
	if claims.Fingerprint(names, member) != made || claims.Fingerprint(names, moved) == made {
		t.Errorf("a released server does not tell the tenants in %q apart", made)
	}
}

func FuzzMatch(f *testing.F) {
	f.Add("org")
	f.Add("https://a.example/b c,d")
	f.Fuzz(func(t *testing.T, name string) {
		name = "x" + name
		for _, read := range []string{name, claims.All} {
			made := claims.Fingerprint([]string{read}, map[string]any{name: 1, "exp": 1})
			if !claims.Match(made, map[string]any{name: 1.0, "exp": 2}) {
				t.Errorf("%s does not match a renewed token", made)
			}
			if claims.Match(made, map[string]any{name: 2}) || claims.Match(made, nil) || claims.Match(made+","+name, nil) {
				t.Errorf("%s matches another tenant", made)
			}
		}
	})
}
