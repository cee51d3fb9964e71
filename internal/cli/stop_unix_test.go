//go:build unix

package cli

import (
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

// process is the program in a process of its own, which gets signals.
type process struct {
	*exec.Cmd
	stdout, stderr buffer
	ended          chan error
}

// startProcess runs a command line in a folder, in which "tidewire" is the program.
func startProcess(t *testing.T, dir, name string, args ...string) *process {
	t.Helper()
	p := &process{Cmd: exec.Command(name, args...), ended: make(chan error, 1)}
	p.Env = []string{asMain + "=1", "GORACE=atexit_sleep_ms=0"}
	p.Dir, p.Stdout, p.Stderr = dir, &p.stdout, &p.stderr
	if err := os.Symlink(os.Args[0], dir+"/tidewire"); err != nil && !os.IsExist(err) {
		t.Fatal(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Process.Kill() })
	go func() { p.ended <- p.Wait() }()
	return p
}

// listening returns the address of a server.
func (p *process) listening(t *testing.T) string {
	t.Helper()
	testenv.Eventually(t, "listening", func() bool { return strings.Contains(p.stdout.String(), "\n") })
	return strings.TrimSpace(strings.TrimPrefix(p.stdout.String(), "listening on http://"))
}

// stubborn opens a WebSocket that never leaves, and a request that never ends.
func stubborn(t *testing.T, address string) {
	t.Helper()
	for _, request := range []string{
		"GET /v1/socket HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: tidewire.1\r\nSec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==\r\n\r\n",
		"POST /v1/objects/a/log HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{",
	} {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		if _, err := io.WriteString(conn, request); err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(request, "GET") {
			testenv.Eventually(t, "connected", func() bool {
				_, metrics := get(t, "http://"+address+"/metrics")
				return strings.Contains(metrics, "\ntidewire_connections 1\n")
			})
		}
	}
}

// dockerStop is the time after which Docker kills, which is the shortest.
const dockerStop = 10 * time.Second

// What stops servers, and what it sends. Docker kills after 10 s, systemd after 90 s, and GNU
// timeout never, but it signals its child and its group.
func TestAServerDrainsAndEndsInTime(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	for _, c := range []struct {
		name, window string
		signals      []os.Signal
		command      []string // before the program
	}{
		{"docker stop", "5s", []os.Signal{syscall.SIGTERM}, nil},
		{"systemctl stop", "1s", []os.Signal{syscall.SIGTERM, syscall.SIGCONT}, nil},
		{"timeout", "1s", nil, []string{"timeout", "10m"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			config := file(t, "tidewire.yaml", "timing: {drain_window: "+c.window+"}\n"+openYAML)
			command := append(c.command, "./tidewire", "serve", "--addr", "127.0.0.1:0", "-c", config)
			p := startProcess(t, dir, command[0], command[1:]...)
			stubborn(t, p.listening(t))
			if c.signals == nil {
				_ = p.Process.Signal(syscall.SIGALRM) // timeout takes this for the end of its time
				testenv.Eventually(t, "draining", func() bool { return strings.Contains(p.stderr.String(), "draining") })
			}
			begin := time.Now()
			for _, s := range c.signals {
				_ = p.Process.Signal(s)
			}
			err := <-p.ended
			window, _ := time.ParseDuration(c.window)
			if d := time.Since(begin); c.signals != nil && d < window-100*time.Millisecond || !strings.Contains(p.stderr.String(), "msg=stopped") {
				t.Errorf("ended after %v, want a drain of %v and an end within %v: %s", d, window, dockerStop, p.stderr.String())
			} else if d > dockerStop {
				testenv.TooSlow(t, "stopped after %v, want at most %v", d, dockerStop)
			}
			if c.signals != nil && err != nil {
				t.Errorf("ended with %v", err)
			}
		})
	}
}

// What can change without harm does so at SIGHUP, and the log names the rest.
func TestHangupReadsTheConfigurationAgain(t *testing.T) {
	t.Parallel()
	first, firstKey := certificate(t)
	second, secondKey := certificate(t)
	const yaml = `
addr: 127.0.0.1:0
tls: {cert: %s, key: %s}
auth: {api_keys: [{name: robot, key: %s-robot-key-0123456789}]}
backend_keys: [{name: shop, key: %s-backend-key-0123456789}]
channels: [{pattern: '%s.**', guard: public}]
limits: {frame_burst: %d}
log: {level: %s}
`
	config := file(t, "tidewire.yaml", sprintf(yaml, first, firstKey, "old", "old", "a", 100, "info"))
	p := startProcess(t, t.TempDir(), "./tidewire", "serve", "-c", config)
	url := strings.Replace(p.listening(t), "listening on ", "", 1)
	robot := start(t, nil, "sub", "a.b", "--url", url, "--ca", first, "--token", "old-robot-key-0123456789")
	testenv.Eventually(t, "connected", func() bool { return strings.Contains(robot.stderr.String(), "connected") })
	reload := func(content, logs string) {
		t.Helper()
		if err := os.WriteFile(config, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		_ = p.Process.Signal(syscall.SIGHUP)
		testenv.Eventually(t, logs, func() bool { return strings.Contains(p.stderr.String(), logs) })
	}
	pub := func(ca, key string) error {
		_, _, err := tw(t, nil, "pub", "a.b", "1", "--url", url, "--ca", ca, "--key", key)
		return err
	}
	reload("limits: 3", "invalid configuration; keeping")
	reload(sprintf(yaml, second, firstKey, "new", "new", "*", 200, "warn"), "private key does not match")
	if err := pub(first, "old-backend-key-0123456789"); err != nil {
		t.Errorf("after a wrong configuration: %v", err)
	}
	reload(sprintf(yaml, second, secondKey, "new", "new", "*", 200, "warn"), `keys=[limits.frame_burst]`)
	if err := pub(second, "new-backend-key-0123456789"); err != nil {
		t.Errorf("with the new key and certificate: %v", err)
	}
	if err := pub(second, "old-backend-key-0123456789"); err == nil || !strings.Contains(err.Error(), "API_KEY_REQUIRED") {
		t.Errorf("with the old key: %v", err)
	}
	testenv.Eventually(t, "the robot with the old key is sent away", func() bool { return strings.Contains(robot.stderr.String(), "not connected") })
	if strings.Contains(p.stderr.String(), "configuration reloaded") {
		t.Errorf("the new level does not hold: %s", p.stderr.String())
	}
}
