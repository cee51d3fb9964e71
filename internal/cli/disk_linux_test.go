package cli

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/tidewire/tidewire/internal/doctor"
	"github.com/tidewire/tidewire/internal/testenv"
)

func TestAFullDiskIsNotAWrongConfiguration(t *testing.T) {
	t.Parallel()
	config := file(t, "tidewire.yaml", "limits: {connections: 10}\nstreams: {channels: 'sqlite:disk/a.db', objects: memory}\n")
	for _, c := range []struct {
		name, want string
		command    []string // its last word makes the folder
	}{
		{"full", "no space left on device", []string{"unshare", "-rm", "sh", "-c", "mkdir disk && mount -t tmpfs -o size=64k tmpfs disk"}},
		{"short files", "file too large", []string{"sh", "-c", "mkdir disk && ulimit -f 16"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			last := len(c.command) - 1
			if err := exec.Command(c.command[0], append(c.command[1:last:last], "true")...).Run(); err != nil {
				t.Skipf("this system mounts no disk for a test: %v", err)
			}
			for _, what := range []string{"serve", "doctor"} {
				words := append(c.command[1:last:last], c.command[last]+" && exec ./tidewire "+what+" -c "+config)
				p := startProcess(t, t.TempDir(), c.command[0], words...)
				<-p.ended
				out := p.stdout.String() + p.stderr.String()
				if code := p.ProcessState.ExitCode(); code != exitFailed || !strings.Contains(out, "streams.channels: ") || !strings.Contains(out, c.want) {
					t.Errorf("%s ended with %d, want %d, and said %s", what, code, exitFailed, out)
				}
			}
		})
	}
}

// needUserNamespaces skips a test where a container forbids them.
func needUserNamespaces(t *testing.T) {
	t.Helper()
	if out, err := exec.Command("unshare", "-U", "true").CombinedOutput(); err != nil {
		t.Skipf("this system allows no user namespace: %v: %s", err, out)
	}
}

// Beside a healthy server, another user may not open its files.
func TestDoctorSaysWhatItMayNotLookAt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	command := []string{"./tidewire", "doctor", "-c", file(t, "tidewire.yaml", "limits: {connections: 10}\ndatabase: sqlite:b.db\nstreams: {channels: 'sqlite:a.db', objects: memory}\n")}
	for _, name := range []string{"/a.db", "/b.db"} {
		if err := os.WriteFile(dir+name, nil, 0o000); err != nil {
			t.Fatal(err)
		}
	}
	if os.Getuid() == 0 { // without the right to open everything
		needUserNamespaces(t)
		command = append([]string{"unshare", "-U"}, command...)
	}
	p := startProcess(t, dir, command[0], command[1:]...)
	<-p.ended
	out := p.stdout.String() + p.stderr.String()
	if p.ProcessState.ExitCode() != exitFailed || strings.Contains(out, "FAIL") || strings.Contains(out, doctor.ErrUnwell.Error()) ||
		!strings.Contains(out, "streams.channels: cannot check: ") || !strings.Contains(out, "database: cannot check: ") {
		t.Errorf("ended with %v: %s", p.ProcessState, out)
	}
}

func TestDevNeedsNoPlaceToWrite(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	t.Cleanup(func() { _ = os.Chmod(dir, 0o700) })
	program := "./tidewire dev --port 0"
	if os.Getuid() == 0 { // without the right to write everywhere
		needUserNamespaces(t)
		program = "unshare -U " + program
	}
	p := startProcess(t, dir, "sh", "-c", "chmod 500 . && exec "+program)
	testenv.Eventually(t, "the address", func() bool { return strings.Contains(p.stdout.String(), "Stop") })
	url := strings.Fields(p.stdout.String())[3]
	if out, _, err := tw(t, nil, "pub", "a", "1", "--url", url); err != nil {
		t.Errorf("%s, %v: %s", out, err, p.stderr.String())
	}
	_ = p.Process.Signal(syscall.SIGTERM)
	if err := <-p.ended; err != nil {
		t.Errorf("ended with %v: %s", err, p.stderr.String())
	}
	files, err := os.ReadDir(dir)
	if err != nil || len(files) != 1 { // the link to the program
		t.Errorf("left %v, %v", files, err)
	}
}

// script gives a command a terminal.
func TestDevOpensTheBrowserForAPersonAlone(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "script")
	for _, c := range []struct {
		variables, flags string
		opens            bool
	}{{"DISPLAY=:1", "", true}, {"DISPLAY=:1", "--no-open", false}, {"DISPLAY=:1 CI=true", "", false}, {"", "", false}} {
		dir := t.TempDir()
		if err := os.WriteFile(dir+"/xdg-open", []byte("#!/bin/sh\necho $1 >"+dir+"/opened\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		p := startProcess(t, dir, "script", "-qec", "echo $$ >pid; exec env "+c.variables+" PATH="+dir+":"+os.Getenv("PATH")+" ./tidewire dev --port 0 "+c.flags, "/dev/null")
		testenv.Eventually(t, "the address", func() bool { return strings.Contains(p.stdout.String(), "Stop") })
		url := strings.Fields(p.stdout.String())[3]
		opened := func() bool {
			got, _ := os.ReadFile(dir + "/opened")
			return strings.TrimSpace(string(got)) == url
		}
		if c.opens {
			testenv.Eventually(t, "the browser", opened)
		} else if _, _, err := tw(t, nil, "pub", "a", "1", "--url", url); err != nil || opened() {
			t.Errorf("%+v: opened, or %v", c, err)
		}
		// Not script itself: the server would outlive it where SIGHUP is ignored.
		var pid int
		if text, err := os.ReadFile(dir + "/pid"); err != nil {
			t.Fatal(err)
		} else if _, err := fmt.Sscan(string(text), &pid); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		<-p.ended
	}
}
