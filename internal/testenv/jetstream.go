package testenv

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// buildNATS builds the server that scripts/tools/nats.mod locks, once for each version and machine,
// and returns its path. Debian's is too old for the cluster.
var buildNATS = sync.OnceValues(func() (string, error) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/tidewire/tidewire").Output()
	if err != nil {
		return "", fmt.Errorf("finding the repository: %w", err)
	}
	modFile := filepath.Join(strings.TrimSpace(string(root)), "scripts/tools/nats.mod")
	versions, err := os.ReadFile(modFile)
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "tidewire-tests")
	path := filepath.Join(dir, fmt.Sprintf("nats-server-%.8x", sha256.Sum256(versions)))
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	bin, err := os.MkdirTemp(dir, "build-") // other test processes may build it too
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(bin) }()
	cmd := exec.Command("go", "build", "-modfile", modFile, "-o", filepath.Join(bin, "nats-server"), "github.com/nats-io/nats-server/v2")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return path, os.Rename(filepath.Join(bin, "nats-server"), path)
})

// JetStream starts a new NATS server with JetStream, with more arguments. Its data are in the
// folder data of its directory, and outlive a Kill.
func JetStream(t testing.TB, args ...string) *Service {
	t.Helper()
	return JetStreamFrom(t, append([]string{"--jetstream", "--store_dir", "data"}, args...)...)
}

// JetStreamFrom starts the server of [JetStream] with these arguments alone.
func JetStreamFrom(t testing.TB, args ...string) *Service {
	t.Helper()
	path, err := buildNATS()
	if err != nil {
		t.Fatal("testenv: ", err)
	}
	return newService(t, path, func(port string) []string {
		return append([]string{"--port", port, "--addr", "127.0.0.1"}, args...)
	})
}

// JetStreamCluster starts three servers that keep three copies of a stream.
func JetStreamCluster(t testing.TB) []*Service {
	t.Helper()
	var ports, routes []string
	for range 3 {
		ports = append(ports, FreePort(t))
		routes = append(routes, "nats://127.0.0.1:"+ports[len(ports)-1])
	}
	var servers []*Service
	for i, port := range ports {
		servers = append(servers, JetStream(t, "--server_name", fmt.Sprint("n", i), "--cluster_name", "test",
			"--cluster", "nats://127.0.0.1:"+port, "--routes", strings.Join(routes, ",")))
	}
	return servers
}
