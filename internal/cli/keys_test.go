package cli

import (
	"net/http"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestEmptyKeySetIsReported(t *testing.T) {
	t.Parallel()
	p := newProvider(t, "", "ES256")
	p.empty.Store(true)
	yaml := sprintf("streams: {objects: memory}\nauth:\n  jwt: {issuer: %q, audience: '*'}\n", p.issuer)
	wantDoctor(t, yaml, p.sign(``), "fix: if the provider signs with a shared secret, set secret")
	for more, want := range map[string]int{"": http.StatusServiceUnavailable, "  anonymous: true": http.StatusOK} {
		s := serve(t, yaml+more, nil)
		testenv.Eventually(t, "a log line", func() bool { return strings.Contains(s.stderr.String(), "the key set is empty") })
		testenv.Eventually(t, sprintf("/readyz to be %d with %q", want, more), func() bool {
			status, _ := get(t, s.url+"/readyz")
			return status == want
		})
	}
}
