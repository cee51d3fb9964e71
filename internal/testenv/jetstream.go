package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
)

// natsServer returns the path of the server that scripts/tools/nats.mod locks, since Debian's is
// too old for the cluster. Go builds it once and keeps it in its cache.
var natsServer = sync.OnceValues(func() (string, error) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/tidewire/tidewire").Output()
	if err != nil {
		return "", fmt.Errorf("finding the repository: %w", err)
	}
	var path []byte
	// The call that builds a tool prints a temporary path, and the next one prints the cached file.
	for range 2 {
		cmd := exec.Command("go", "tool", "-modfile=scripts/tools/nats.mod", "-n", "nats-server")
		cmd.Dir = strings.TrimSpace(string(root))
		cmd.Stderr = os.Stderr
		if path, err = cmd.Output(); err != nil {
			return "", fmt.Errorf("%s: %w", cmd, err)
		}
	}
	return strings.TrimSpace(string(path)), nil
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
	needs(t, Neighbours)
	path, err := natsServer()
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
