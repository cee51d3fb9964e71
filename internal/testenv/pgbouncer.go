package testenv

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// PgBouncer starts PgBouncer in front of a database, with default options and the given pool mode
// (session or transaction). It returns the URL of the same database and role through the pooler.
// Each further option is a line of its configuration.
func PgBouncer(t testing.TB, database, mode string, options ...string) string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal("testenv: PgBouncer: ", err)
		}
	}
	bin := Program(t, "pgbouncer")
	u, err := url.Parse(database)
	must(err)
	port, err := freePort()
	must(err)
	dir, err := os.MkdirTemp("", "tidewire-pgbouncer-")
	must(err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	must(os.WriteFile(filepath.Join(dir, "users"), fmt.Appendf(nil, "%q \"\"\n", u.User.Username()), 0o644))
	must(os.WriteFile(filepath.Join(dir, "ini"), fmt.Appendf(nil, `[databases]
* = host=%s port=%s
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = trust
auth_file = users
pool_mode = %s
%s
`, u.Hostname(), u.Port(), port, mode, strings.Join(options, "\n")), 0o644))
	// It ends when its standard input closes, and so also when the test process dies.
	cmd := exec.Command("sh", "-c", `"$0" ini >log 2>&1 & read -r _; kill -KILL $!; wait`, bin)
	cmd.Dir = dir
	must(unprivileged(cmd, dir))
	stdin, err := cmd.StdinPipe()
	must(err)
	must(cmd.Start())
	t.Cleanup(func() {
		_ = stdin.Close()
		_ = cmd.Wait()
	})
	u.Host = fmt.Sprint("127.0.0.1:", port)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		conn, err := net.Dial("tcp", u.Host)
		if err == nil {
			_ = conn.Close()
			return u.String()
		}
		if time.Now().After(deadline) {
			log, _ := os.ReadFile(filepath.Join(dir, "log"))
			must(fmt.Errorf("%w\n%s", err, log))
		}
	}
}
