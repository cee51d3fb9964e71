// Package journal keeps lines in a file, so that what was synced survives a crash.
//
// Each line has a checksum, and one that is damaged is left out. After a crash these are lines that
// nobody was promised. One process uses a file at a time.
package journal

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"sync"
)

// Journal is a file of lines. [Journal.Sync] and [Journal.Prepare] may be called at any time, and
// the other methods one at a time.
type Journal struct {
	path string
	lock io.Closer
	end  int64 // behind the last whole line
	// began is the size of the file when it was written anew.
	began int64

	mu     sync.Mutex // held during a sync; guards below. The other methods read file without it
	file   *os.File
	synced int64
}

// ErrInUse means that another process has the file open.
var ErrInUse = errors.New("the file is in use by another process")

// Open opens a file, creates it if it is missing, and calls f with each line.
func Open(path string, f func(line []byte) error) (*Journal, error) {
	lock, err := lockFile(path + "-lock")
	if err != nil {
		return nil, err
	}
	j := &Journal{path: path, lock: lock}
	if err := j.read(f); err != nil {
		return nil, errors.Join(err, j.Close())
	}
	return j, nil
}

func (j *Journal) read(f func(line []byte) error) (err error) {
	if j.file, err = os.OpenFile(j.path, os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return err
	}
	data, err := io.ReadAll(j.file)
	if err != nil {
		return err
	}
	for rest := data; ; {
		line, after, whole := bytes.Cut(rest, []byte("\n"))
		if !whole {
			break
		}
		if sum, text, ok := bytes.Cut(line, []byte(" ")); ok && string(sum) == checksum(text) {
			if err := f(text); err != nil {
				return fmt.Errorf("%s, byte %d: %w", j.path, j.end, err)
			}
		}
		j.end += int64(len(line)) + 1
		rest = after
	}
	if j.end < int64(len(data)) {
		err = j.file.Truncate(j.end)
	}
	return err
}

// End is the place behind the last line, for [Journal.Sync].
func (j *Journal) End() int64 { return j.end }

// Grown reports whether the file has grown so much since it was written anew that it is time to do
// that again.
func (j *Journal) Grown() bool { return j.end > 1<<20 && j.end > 4*j.began }

func checksum(text []byte) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE(text)) }

func encodeLines(lines [][]byte) []byte {
	var b bytes.Buffer
	for _, line := range lines {
		b.WriteString(checksum(line))
		b.WriteByte(' ')
		b.Write(line)
		b.WriteByte('\n')
	}
	return b.Bytes()
}

// Append writes lines behind the others. If it cannot write all of them, there is none.
func (j *Journal) Append(lines [][]byte) error {
	data := encodeLines(lines)
	if _, err := j.file.WriteAt(data, j.end); err != nil {
		return errors.Join(err, j.file.Truncate(j.end))
	}
	j.end += int64(len(data))
	return nil
}

// Sync returns when everything before a place is on the disk. Calls at the same time share one
// sync.
func (j *Journal) Sync(to int64) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.synced >= to {
		return nil
	}
	info, err := j.file.Stat()
	if err == nil {
		err = j.file.Sync()
	}
	if err == nil {
		j.synced = info.Size()
	}
	return err
}

// Prepare writes lines to a new file, which [Journal.Replace] puts in the place of the old one. The
// other methods may be called meanwhile.
func (j *Journal) Prepare(lines [][]byte) error {
	if err := writeSynced(j.next(), os.O_TRUNC, bytes.NewReader(encodeLines(lines))); err != nil {
		return errors.Join(err, os.Remove(j.next()))
	}
	return nil
}

func (j *Journal) next() string { return j.path + "-new" }

// Replace puts the new file in the place of the old one, with the lines that are behind a place in
// that. After a crash there is one file or the other.
func (j *Journal) Replace(from int64) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := writeSynced(j.next(), os.O_APPEND, io.NewSectionReader(j.file, from, j.end-from)); err != nil {
		return errors.Join(err, os.Remove(j.next()))
	}
	// Windows replaces no file that is open.
	if err := errors.Join(j.file.Close(), os.Rename(j.next(), j.path)); err != nil {
		return errors.Join(err, j.reopen())
	}
	syncDir(filepath.Dir(j.path))
	if err := j.reopen(); err != nil {
		return err
	}
	info, err := j.file.Stat()
	if err == nil {
		j.end, j.began, j.synced = info.Size(), info.Size(), info.Size()
	}
	return err
}

// Postpone lets the file grow as much again before [Journal.Grown] says so.
func (j *Journal) Postpone() { j.began = j.end }

func (j *Journal) reopen() (err error) {
	j.file, err = os.OpenFile(j.path, os.O_RDWR, 0o600)
	return err
}

func writeSynced(path string, how int, data io.Reader) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|how, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, data)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// syncDir makes a rename last. Not every system can do it.
func syncDir(path string) {
	if d, err := os.Open(path); err == nil {
		_ = d.Sync()
		_ = d.Close()
	}
}

// Close closes the file and gives up its lock.
func (j *Journal) Close() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	var err error
	if j.file != nil {
		err = j.file.Close()
	}
	return errors.Join(err, j.lock.Close())
}
