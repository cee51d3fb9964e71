package claims

import (
	"slices"
	"strings"
	"testing"
)

func TestScan(t *testing.T) {
	for text, want := range map[string]string{
		`id = 1`:                       `id| = 1`,
		`o.id)`:                        `o|id|)`,
		`custom:org::uuid`:             `custom:org|::uuid`,
		`"https://example.com/a.b".id`: `https://example.com/a.b|id|`,
		`"a""b"`:                       `a"b|`,
	} {
		path, n, err := ScanPath(text)
		if got := strings.Join(append(path, text[n:]), "|"); err != nil || got != want {
			t.Errorf("%s: got %s, %v", text, got, err)
		}
	}
	for _, text := range []string{``, `a.`, `.a`, `"a`, `""`, `a.b.c.d.e.f.g.h.i`, strings.Repeat("a", 513)} {
		if path, _, err := ScanPath(text); err == nil {
			t.Errorf("%s: accepted as %q", text, path)
		}
	}
}

func FuzzScan(f *testing.F) {
	f.Add(`a."b.""c".d:e`)
	f.Fuzz(func(t *testing.T, text string) {
		path, _, err := ScanPath(text)
		if err != nil {
			return
		}
		if again, _, err := ScanPath(FormatPath(path)); err != nil || !slices.Equal(again, path) {
			t.Errorf("%q became %q, %v", path, again, err)
		}
	})
}
