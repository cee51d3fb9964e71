package testenv

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
)

// template is a new data folder as a tar archive. Unpacking it takes a fraction of the time of
// initdb.
var template struct {
	mu      sync.Mutex // guards below
	archive []byte
}

// templateUsers holds the names of the top-level tests that have a server from the template now.
var templateUsers sync.Map

// createData makes the server's data folder. All copies of the template have the same system
// identifier, by which Tidewire tells servers apart, so a test gets only one at a time.
func (s *Server) createData() error {
	test, _, _ := strings.Cut(s.t.Name(), "/")
	if _, taken := templateUsers.LoadOrStore(test, true); taken {
		return s.initdb()
	}
	s.t.Cleanup(func() { templateUsers.Delete(test) })

	template.mu.Lock()
	defer template.mu.Unlock()
	if template.archive != nil {
		_, err := s.output(template.archive, "tar", "-xpf", "-")
		return err
	}
	if err := s.initdb(); err != nil {
		return err
	}
	archive, err := s.output(nil, "tar", "-cf", "-", "data")
	template.archive = archive
	return err
}

func (s *Server) initdb() error {
	_, err := s.output(nil, filepath.Join(s.bin, "initdb"), "-D", "data", "-U", "postgres", "--auth=trust", "-E", "UTF8", "--locale=C", "-N")
	return err
}

// output runs a program as the server's user in the server's folder.
func (s *Server) output(stdin []byte, program string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir = s.dir
	cmd.Stdin = bytes.NewReader(stdin)
	cmd.Stderr = &stderr
	if err := unprivileged(cmd, s.dir); err != nil {
		return nil, err
	}
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", cmd, err, stderr.Bytes())
	}
	return out, nil
}
