package testenv

import (
	"os"
	"os/exec"
	"testing"
)

// Program returns the path of a program, and so puts the test into the stage [Neighbours]. Where it
// is not installed the test is skipped, and fails when CI=true.
func Program(t testing.TB, name string) string {
	t.Helper()
	needs(t, Neighbours)
	// Debian keeps servers in /usr/sbin, which is only in the PATH of root.
	for _, candidate := range []string{name, "/usr/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	Missing(t, name)
	return ""
}

// Missing ends a test that needs something which is not installed: it is skipped, and fails when
// CI=true.
func Missing(t testing.TB, what string) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatalf("testenv: %s is not installed", what)
	}
	t.Skipf("testenv: %s is not installed", what)
}
