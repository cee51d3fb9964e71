//go:build unix

package cli

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// Whatever replaces the file may leave a moment without one, or with a part of it.
func TestHangupWithAFileThatCannotServeChangesNothing(t *testing.T) {
	t.Parallel()
	const yaml = `
addr: 127.0.0.1:0
streams: {objects: memory}
backend_keys: [{name: shop, key: %s-backend-key-0123456789}]
channels: [{pattern: a, guard: %s}]
`
	dir := t.TempDir()
	config := dir + "/tidewire.yaml"
	write := func(content string) {
		t.Helper()
		if err := os.WriteFile(config, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(sprintf(yaml, "old", "public"))
	p := startProcess(t, dir, "./tidewire", "serve")
	url := "http://" + p.listening(t)
	for i, wrong := range []string{"", "# later\n", "missing", sprintf(yaml, "new", `'actr.id == "1"'`)} {
		if write(wrong); wrong == "missing" {
			_ = os.Remove(config)
		}
		_ = p.Process.Signal(syscall.SIGHUP)
		testenv.Eventually(t, "an answer to the signal", func() bool {
			return strings.Count(p.stderr.String(), "invalid configuration; keeping")+strings.Count(p.stderr.String(), "configuration reloaded") > i
		})
		if _, _, err := tw(t, nil, "pub", "a", "1", "--url", url, "--key", "old-backend-key-0123456789"); err != nil {
			t.Errorf("with the file %q: %v", wrong, err)
		}
	}
	if strings.Contains(p.stderr.String(), "configuration reloaded") {
		t.Errorf("logged %s", p.stderr.String())
	}
}

// The configuration comes through a pipe, so the signal comes while it is read.
func TestHangupDuringTheStartIsNoEnd(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := syscall.Mkfifo(dir+"/pipe", 0o600); err != nil {
		t.Fatal(err)
	}
	p := startProcess(t, dir, "./tidewire", "serve", "-c", "pipe")
	pipe, err := os.OpenFile(dir+"/pipe", os.O_WRONLY, 0) // waits for the reader
	if err != nil {
		t.Fatal(err)
	}
	_ = p.Process.Signal(syscall.SIGHUP)
	if _, err := pipe.WriteString("addr: 127.0.0.1:0\nstreams: {objects: memory}\ntiming: {drain_window: 0s}\n"); err != nil {
		t.Error(err)
	}
	_ = pipe.Close()
	p.listening(t)
	testenv.Eventually(t, "a pipe is not read again", func() bool { return strings.Contains(p.stderr.String(), "invalid configuration; keeping") })
	_ = p.Process.Signal(syscall.SIGTERM)
	if err := <-p.ended; err != nil {
		t.Errorf("ended with %v: %s", err, p.stderr.String())
	}
}

// Ctrl-C ends `tidewire serve 2>&1 | tee log` in any order.
func TestServerDrainsWithoutAReaderOfItsLog(t *testing.T) {
	t.Parallel()
	reader, log, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	var stdout buffer
	cmd := exec.Command(os.Args[0], "serve", "--addr", "127.0.0.1:0")
	cmd.Env = []string{asMain + "=1", "TIDEWIRE_STREAMS_OBJECTS=memory", "TIDEWIRE_TIMING_DRAIN_WINDOW=1ms"}
	cmd.Dir, cmd.Stdout, cmd.Stderr = t.TempDir(), &stdout, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	testenv.Eventually(t, "listening", func() bool { return strings.Contains(stdout.String(), "\n") })
	_, _ = log.Close(), reader.Close()
	_ = cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); err != nil {
		t.Errorf("ended with %v", err)
	}
}
