//go:build darwin || dragonfly || freebsd || linux || netbsd || openbsd

package journal

import (
	"errors"
	"io"
	"os"
	"syscall"
)

// lockFile locks a file until it is closed, or the process ends.
func lockFile(path string) (io.Closer, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		if errors.Is(err, syscall.EWOULDBLOCK) {
			err = ErrInUse
		}
		return nil, errors.Join(err, f.Close())
	}
	return held{f}, nil
}

type held struct{ *os.File }

// Close unlocks the file first. Closing alone would leave the lock with any child process that
// another goroutine has just forked, until that child's exec.
func (h held) Close() error {
	unlocked := syscall.Flock(int(h.Fd()), syscall.LOCK_UN)
	return errors.Join(unlocked, h.File.Close())
}
