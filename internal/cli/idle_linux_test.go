package cli

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

// A sleeping process takes no CPU. The loops of a node wake it a few times a second, and each time
// several threads, so that the least of some seconds counts.
func TestServerWithoutConnectionsSleeps(t *testing.T) {
	testenv.SpeedOnly(t)
	t.Parallel()
	cmd := exec.Command(os.Args[0], "serve", "--addr", "127.0.0.1:0")
	cmd.Env = []string{asMain + "=1"}
	cmd.Dir = t.TempDir()
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	}()
	if _, err := bufio.NewReader(stdout).ReadString('\n'); err != nil { // it listens
		t.Fatal(err)
	}
	const most = 100
	var woken []int
	before := wakeUps(t, cmd.Process.Pid)
	second := time.NewTicker(time.Second)
	defer second.Stop()
	for range 10 {
		<-second.C
		now := wakeUps(t, cmd.Process.Pid)
		if now-before < most {
			return
		}
		woken, before = append(woken, now-before), now
	}
	t.Errorf("threads woken in each second = %v, want less than %d", woken, most)
}

// wakeUps is how often the threads of a process have gone to sleep.
func wakeUps(t *testing.T, pid int) (n int) {
	t.Helper()
	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	if err != nil || len(tasks) == 0 {
		t.Fatalf("threads of %d: %v, %v", pid, tasks, err)
	}
	for _, task := range tasks {
		status, err := os.ReadFile(task)
		if err != nil {
			t.Fatal(err)
		}
		_, count, _ := strings.Cut(string(status), "\nvoluntary_ctxt_switches:")
		var of int
		if _, err := fmt.Sscan(count, &of); err != nil {
			t.Fatal(err)
		}
		n += of
	}
	return n
}
