package cli

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

// This measures the start of a server with 300 tables. With TIDEWIRE_TEST_RELEASED, it also
// measures that binary on the same database.
func TestStartWithALargeSchema(t *testing.T) {
	testenv.Rare(t)
	config := largeProject(t, testenv.Size(30, 300), nil)
	measureStart(t, "first start, which publishes the tables", os.Args[0], config)
	if log := measureStart(t, "this build", os.Args[0], config); !strings.Contains(log, lastFinding) {
		testenv.TooSlow(t, "the checks did not end within their time limit")
	}
	if released := os.Getenv("TIDEWIRE_TEST_RELEASED"); released != "" {
		measureStart(t, "released", released, config)
	}
}

// measureStart runs a server until it has made its checks, and returns its log.
func measureStart(t *testing.T, name, binary, config string) string {
	const limit = 5 * time.Minute
	var output testenv.Buffer
	cmd := exec.Command(binary, "serve", "-c", config, "--addr", "127.0.0.1:0")
	cmd.Env = []string{asMain + "=1", "TIDEWIRE_LOG_LEVEL=debug", "TIDEWIRE_TIMING_DRAIN_WINDOW=0s"}
	cmd.Stdout = &output
	cmd.Stderr = &output
	began := time.Now()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	}()
	report := func(stage string) {
		cpu, peakMiB := usageOf(cmd.Process.Pid)
		t.Logf("%s: %s after %.1f s, with %.1f s of CPU and a peak of %d MiB", name, stage, time.Since(began).Seconds(), cpu.Seconds(), peakMiB)
	}
	testenv.EventuallyWithin(t, limit, name+" is ready", func() bool { return strings.Contains(output.String(), "listening on") })
	report("ready")
	testenv.EventuallyWithin(t, limit, name+" has made its checks", func() bool { return hasChecked(output.String()) })
	report("checked")
	return output.String()
}

// usageOf returns the CPU time and the peak resident memory of a running process.
func usageOf(pid int) (cpu time.Duration, peakMiB int) {
	const userTime, systemTime, tick = 13, 14, 10 * time.Millisecond
	stat := strings.Fields(fileText(fmt.Sprintf("/proc/%d/stat", pid)))
	ticks := orPanic(strconv.Atoi(stat[userTime])) + orPanic(strconv.Atoi(stat[systemTime]))
	peak := regexp.MustCompile(`VmHWM:\s*(\d+)`).FindStringSubmatch(fileText(fmt.Sprintf("/proc/%d/status", pid)))
	return time.Duration(ticks) * tick, orPanic(strconv.Atoi(peak[1])) >> 10
}
