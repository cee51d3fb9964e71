//go:build unix

package adapters_test

import (
	"net/http"
	"os/exec"
	"strings"
	"testing"
)

var offChecks = []check{
	{"without a key", addsNothingWithoutAKey},
	{"test client", leavesTheTestClientAlone},
}

func addsNothingWithoutAKey(t *testing.T, s *site) {
	keyless := s.another(t, "TIDEWIRE_KEY=")
	for _, headers := range [][]string{nil, {live}, {refresh}} {
		got := keyless.once(t, "/page/plain?v=1", headers...)
		equal(t, "body", got.body, pageOf("a1"))
		equal(t, "ticket", got.ticket(), "")
		equal(t, "Vary has Tidewire-Live", got.lists("Vary", "Tidewire-Live"), false)
		equal(t, "its own Cache-Control", got.lists("Cache-Control", "max-age=60"), true)
	}
	equal(t, "the script's status", keyless.once(t, scriptPath).StatusCode, http.StatusNotFound)
	equal(t, "the times that the log names the key", keyless.logged(t, "TIDEWIRE_KEY"), 1)
}

func leavesTheTestClientAlone(t *testing.T, s *site) {
	command := s.testClient(t)
	for enabled, isLive := range map[string]bool{"": false, "1": true} {
		test := exec.Command(command[0], command[1:]...)
		test.Env = append(s.environment(t.TempDir()), "TIDEWIRE_ENABLED="+enabled)
		output, err := test.CombinedOutput()
		if err != nil || !strings.Contains(string(output), "<p>a1</p>") {
			t.Fatalf("the test client has not printed the page: %v\n%.4000s", err, output)
		}
		equal(t, "the script with TIDEWIRE_ENABLED="+enabled, scriptTag.Match(output), isLive)
	}
}
