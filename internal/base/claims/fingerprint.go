package claims

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// A fingerprint is name:hash pairs, joined by commas, with one pair for each top-level claim.
//
// If rules read only members of a claim, such as o.id, each member adds a pair that narrows it:
//
//	o:HASH_OF_O,o%00id%00HASH_OF_ID:HASH_OF_NULL
//
// [Match] then compares the members and ignores the hash of the whole claim. To earlier servers and
// clients the added pair is a claim that no token has, so it always matches, and they compare the
// whole claim. They thus neither confuse two tenants nor reject a write whose claims are unchanged.

// All stands for every claim except those that describe the token or the login.
const All = "*"

// separator joins the names of a path. Unlike a dot or a slash, it is not used in names of claims.
const separator = "\x00"

var (
	volatile = regexp.MustCompile(`^(exp|iat|nbf|jti|sid|fva|auth_time|nonce|at_hash|session_id|session_state|uti|aio|rh|amr|acr)$`)
	nullHash = hash(nil)
)

// Key returns a path as one string for [FingerprintKeys]. The key of a top-level claim is its name.
func Key(path []string) string {
	switch {
	case strings.Contains(path[0], separator):
		return All
	case strings.Contains(strings.Join(path, ""), separator):
		return path[0]
	}
	return strings.Join(path, separator)
}

// FingerprintKeys returns the fingerprint of the values at paths. keys are distinct, and each is
// a result of [Key] or is [All].
func FingerprintKeys(keys []string, claims map[string]any) string {
	var names, narrowing []string
	values := newMembers(claims)
	for _, key := range keys {
		path := strings.Split(key, separator)
		if !slices.Contains(names, path[0]) {
			names = append(names, path[0])
		}
		if len(path) > 1 && !slices.Contains(keys, path[0]) && !slices.Contains(keys, All) {
			narrowing = append(narrowing, escape(key+separator+values.hash(path))+":"+nullHash)
		}
	}
	return strings.Join(append([]string{Fingerprint(names, claims)}, narrowing...), ",")
}

// Fingerprint returns the fingerprint of whole top-level claims. A missing claim is null.
func Fingerprint(names []string, claims map[string]any) string {
	pairs := make([]string, len(names))
	for i, name := range names {
		if name == All {
			pairs[i] = All + ":" + hashStable(claims)
		} else {
			pairs[i] = escape(name) + ":" + hash(claims[name])
		}
	}
	return strings.Join(pairs, ",")
}

// Match reports whether claims have the values in a fingerprint, which may be from a node with
// other rules. The empty fingerprint matches all.
func Match(fingerprint string, claims map[string]any) bool {
	if fingerprint == "" {
		return true
	}
	values := newMembers(claims)
	whole := map[string]string{} // the pair of each top-level claim
	narrowed := map[string]bool{}
	seen := map[string]bool{} // a repetition would let a request have one value hashed many times
	for pair := range strings.SplitSeq(fingerprint, ",") {
		escaped, sum, _ := strings.Cut(pair, ":")
		name, err := url.PathUnescape(escaped)
		if err != nil || seen[name] {
			return false
		}
		seen[name] = true
		parts := strings.Split(name, separator)
		if len(parts) < 3 || sum != nullHash {
			whole[name] = pair
			continue
		}
		last := len(parts) - 1
		if values.hash(parts[:last]) != parts[last] {
			return false
		}
		narrowed[parts[0]] = true
	}
	for name, pair := range whole {
		if !narrowed[name] && Fingerprint([]string{name}, claims) != pair {
			return false
		}
	}
	return true
}

func escape(name string) string { return strings.ReplaceAll(url.QueryEscape(name), "+", "%20") }

func hash(value any) string {
	text, _ := json.Marshal(value) // a Go value without a JSON form identifies nobody
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

func hashStable(claims map[string]any) string {
	stable := map[string]string{}
	for name, value := range claims {
		if !volatile.MatchString(name) {
			stable[name] = hash(value)
		}
	}
	return hash(stable)
}

// members finds values inside claims. A Go program may supply a struct or a typed map, whose
// members rules see in its JSON form, so each claim is converted to that form on first use.
type members struct{ claims, decoded map[string]any }

func newMembers(claims map[string]any) members { return members{claims, map[string]any{}} }

// hash returns the hash of the value at a path. A missing value is null.
func (m members) hash(path []string) string {
	if _, done := m.decoded[path[0]]; !done {
		text, _ := json.Marshal(m.claims[path[0]])
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber() // large ids must stay distinct
		var value any
		_ = decoder.Decode(&value) // a value without a JSON form is null
		m.decoded[path[0]] = value
	}
	value, _ := Lookup(m.decoded, path)
	return hash(value)
}
