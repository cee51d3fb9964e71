package claims_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/base/claims"
)

func TestOptionalClaimsCoverTheirPaths(t *testing.T) {
	t.Parallel()
	optional := claims.Optional{"link", "o.id", "https://example.com/org"}
	for text, want := range map[string]bool{
		"link": true, "link.id": true, "links": false,
		"o.id": true, "o": false, "o.role": false,
		`"https://example.com/org"`: true, `"https://example.com/org".id`: true,
	} {
		path, _, err := claims.ScanPath(text)
		if got := optional.Covers(path); err != nil || got != want {
			t.Errorf("Covers(%s) = %v, %v, want %v", text, got, err, want)
		}
	}
}
