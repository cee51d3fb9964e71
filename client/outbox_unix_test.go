//go:build unix

package client_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
)

// A process that is killed while it writes and sends loses nothing that it was promised, and
// nothing is done twice.
//
// Shows L37.
func TestTheOutboxSurvivesKills(t *testing.T) {
	if path := os.Getenv("TIDEWIRE_TEST_OUTBOX"); path != "" {
		fillOutbox(t, path)
		return
	}
	t.Parallel()
	path := filepath.Join(t.TempDir(), "outbox.log")
	l := newLedger()
	n := l.node(t, "")
	var promised []string
	for run := range 8 {
		child := exec.Command(os.Args[0], "-test.run=^TestTheOutboxSurvivesKills$")
		child.Env = append(os.Environ(), "TIDEWIRE_TEST_OUTBOX="+path, "TIDEWIRE_TEST_URL=ws://"+n.addr, "TIDEWIRE_TEST_RUN="+strconv.Itoa(run))
		out, err := child.StdoutPipe()
		if err == nil {
			err = child.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		lines := bufio.NewScanner(out)
		for lines.Scan() {
			if text, ok := strings.CutPrefix(lines.Text(), "kept "); ok {
				if promised = append(promised, text); len(promised)%37 == 36 {
					_ = child.Process.Kill()
				}
			}
		}
		_ = child.Wait()
	}
	o := openOutbox(t, path)
	begin(t, client.Options{URL: "ws://" + n.addr, Outbox: o})
	testenv.Eventually(t, "an empty outbox", func() bool { return len(o.Waiting()) == 0 })
	done := l.written()
	seen := map[string]bool{}
	for _, text := range done {
		if seen[text] {
			t.Errorf("%s was done twice", text)
		}
		seen[text] = true
	}
	if len(promised) < 100 {
		t.Errorf("only %d writes were promised", len(promised))
	}
	// What was promised is done, in its order. A write whose promise was cut off may be there too.
	if kept := slices.DeleteFunc(done, func(text string) bool { return !slices.Contains(promised, text) }); !slices.Equal(kept, promised) {
		t.Errorf("promised %d, done %d of them", len(promised), len(kept))
	}
}

func fillOutbox(t *testing.T, path string) {
	t.Helper()
	o := openOutbox(t, path)
	c, _ := begin(t, client.Options{URL: os.Getenv("TIDEWIRE_TEST_URL"), Outbox: o})
	for i := range 1000 {
		text := os.Getenv("TIDEWIRE_TEST_RUN") + "." + strconv.Itoa(i)
		if _, err := c.Enqueue("write", text); err != nil {
			t.Fatal(err)
		}
		fmt.Println("kept " + text)
	}
}

// A limit on the size of files is like a disk that is full: a part of a line may still be written.
//
// Shows L37.
func TestAFullDiskLosesNothing(t *testing.T) {
	if path := os.Getenv("TIDEWIRE_TEST_DISK"); path != "" {
		fillDisk(t, path)
		return
	}
	t.Parallel()
	child := exec.Command(os.Args[0], "-test.run=^TestAFullDiskLosesNothing$")
	child.Env = append(os.Environ(), "TIDEWIRE_TEST_DISK="+filepath.Join(t.TempDir(), "outbox.log"))
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func fillDisk(t *testing.T, path string) {
	t.Helper()
	signal.Ignore(syscall.SIGXFSZ)
	limit := func(bytes uint64) {
		t.Helper()
		var l syscall.Rlimit
		if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &l); err != nil {
			t.Fatal(err)
		}
		l.Cur = min(bytes, l.Max)
		if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &l); err != nil {
			t.Fatal(err)
		}
	}
	limit(4000)
	o := openOutbox(t, path)
	c, err := client.New(client.Options{URL: "ws://localhost", Outbox: o})
	if err != nil {
		t.Fatal(err)
	}
	kept := 0
	for kept < 1000 {
		if _, err := c.Enqueue("write", strings.Repeat("a", 100)); err != nil {
			if !errors.Is(err, syscall.EFBIG) {
				t.Errorf("%v", err)
			}
			break
		}
		kept++
	}
	limit(1 << 62)
	if _, err := c.Enqueue("write", "there is room again"); err != nil {
		t.Errorf("%v", err)
	}
	if err := o.Close(); err != nil {
		t.Fatal(err)
	}
	if n := len(openOutbox(t, path).Waiting()); kept < 5 || kept == 1000 || n != kept+1 {
		t.Errorf("%d writes wait, want %d and one", n, kept)
	}
}

// The disk may take its time for the new file.
func TestWritesAreKeptWhileTheFileIsWrittenAnew(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "outbox.log")
	o := openOutbox(t, path)
	c, err := client.New(client.Options{URL: "ws://localhost", Outbox: o})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Enqueue("write", strings.Repeat("a", 150_000)); err != nil {
		t.Fatal(err)
	}
	// A pipe takes less than that until somebody reads it.
	if err := syscall.Mkfifo(path+"-new", 0o600); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- o.Compact() }()
	pipe, err := os.Open(path + "-new")
	if err == nil {
		_, err = io.ReadFull(pipe, make([]byte, 1))
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"b", "c"} {
		if _, err := c.Enqueue("write", text); err != nil {
			t.Error(err)
		}
	}
	if _, err := io.Copy(io.Discard, pipe); err != nil {
		t.Error(err)
	}
	if err := <-ended; err == nil {
		t.Error("a pipe took the place of the file")
	}
	if err := errors.Join(pipe.Close(), o.Compact(), o.Close()); err != nil {
		t.Fatal(err)
	}
	if n := len(openOutbox(t, path).Waiting()); n != 3 {
		t.Errorf("%d writes wait, want 3", n)
	}
}
