//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package journal

import (
	"path/filepath"
	"syscall"
	"testing"
)

// A child process has a copy of every descriptor between its fork and its exec.
func TestCloseUnlocksWhileACopyOfTheDescriptorIsOpen(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	for range 2 {
		lock, err := lockFile(path)
		if err != nil {
			t.Fatal(err)
		}
		inherited, err := syscall.Dup(int(lock.(interface{ Fd() uintptr }).Fd()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = syscall.Close(inherited) })
		if err := lock.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
