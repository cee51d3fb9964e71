package rowguard

import (
	"testing"

	"github.com/tidewire/tidewire/live/row"
)

func TestConstantDefaultsAreRecognized(t *testing.T) {
	for expression, want := range map[string]bool{
		"0":            true,
		"(-1)":         true,
		"'2020-01-01'": true,
		"'2020-01-01 10:11:12'::timestamp(3) without time zone": true,

		"":                             false,
		"now()":                        false,
		"CURRENT_TIMESTAMP":            false,
		"(1000 * unixepoch())":         false,
		"timezone('utc'::text, now())": false,
		"((1000)::numeric * EXTRACT(epoch FROM now()))::bigint": false,
	} {
		if got := hasConstantDefault(row.Column{Default: expression}, row.PostgreSQL); got != want {
			t.Errorf("%q is constant: got %v, want %v", expression, got, want)
		}
	}
}
