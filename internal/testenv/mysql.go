package testenv

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// MySQL starts a server of the test's own, whose root has no password. It is MySQL or MariaDB, as
// scripts/test-mysql has chosen. Without that script, the test is skipped.
func MySQL(t testing.TB, options ...string) *Service {
	t.Helper()
	if os.Getenv("TIDEWIRE_TEST_MYSQLD") == "" {
		t.Skip("testenv: runs in make mysql, or with scripts/test-mysql")
	}
	_, file, _, _ := runtime.Caller(0)
	script := filepath.Join(filepath.Dir(file), "../../scripts/start-mysql")
	return newService(t, script, func(port string) []string { return append([]string{port}, options...) })
}
