package cli

import "testing"

func TestHTTPRequestsKeepThePathPrefix(t *testing.T) {
	for given, want := range map[string]string{"wss://h/rt/v1/socket": "https://h/rt", "http://h/v1/socket": "http://h", "ws://h/other": "http://h"} {
		if got, err := (&remote{URL: given}).base(); err != nil || got.String() != want {
			t.Errorf("base of %s = %v, %v, want %s", given, got, err, want)
		}
	}
}
