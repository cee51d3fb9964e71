// Package claims parses the paths of a token's claims, such as o.id after "$actor.", and finds
// their values. It fingerprints the claims that access rules read, so that a write runs only with
// the claims that it was made with.
package claims

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

const (
	maxDepth = 8
	maxBytes = 512
)

// ScanPath parses the path at the start of s and returns its length in bytes. A path is names
// joined by dots. A name is a word, words joined by single colons (custom:org), or text in double
// quotes.
func ScanPath(s string) (path []string, n int, err error) {
	for {
		name, size := s[n:n+bare(s[n:])], bare(s[n:])
		if strings.HasPrefix(s[n:], `"`) {
			name, size = quoted(s[n:])
		}
		if name == "" || !utf8.ValidString(name) {
			return nil, 0, errors.New(`expected a claim after $actor, such as $actor.org.id or $actor."https://example.com/org"`)
		}
		path, n = append(path, name), n+size
		if len(path) > maxDepth || n > maxBytes {
			return nil, 0, fmt.Errorf("a claim path has at most %d levels and %d bytes", maxDepth, maxBytes)
		}
		if !strings.HasPrefix(s[n:], ".") {
			return path, n, nil
		}
		n++
	}
}

func letter(b byte) bool { return b|0x20 >= 'a' && b|0x20 <= 'z' || b == '_' || b >= 0x80 }

// bare returns the length of the unquoted name at the start of s.
func bare(s string) int {
	for i := range len(s) {
		colon := s[i] == ':' && i > 0 && i+1 < len(s) && letter(s[i+1])
		if !letter(s[i]) && (s[i] < '0' || s[i] > '9') && !colon {
			return i
		}
	}
	return len(s)
}

// quoted returns an empty name if the quote is not closed.
func quoted(s string) (name string, size int) {
	for i := 1; i < len(s); i++ {
		if strings.HasPrefix(s[i:], `""`) {
			i++
		} else if s[i] == '"' {
			return strings.ReplaceAll(s[1:i], `""`, `"`), i + 1
		}
	}
	return "", 0
}

// FormatPath returns the canonical spelling of a path, with quotes only where they are needed.
func FormatPath(path []string) string {
	names := make([]string, len(path))
	for i, name := range path {
		if names[i] = name; bare(name) < len(name) {
			names[i] = `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
		}
	}
	return strings.Join(names, ".")
}

// Lookup returns the value at a path in decoded JSON.
func Lookup(claims map[string]any, path []string) (any, bool) {
	var value any = claims
	for _, name := range path {
		object, _ := value.(map[string]any)
		var found bool
		if value, found = object[name]; !found {
			return nil, false
		}
	}
	return value, true
}
