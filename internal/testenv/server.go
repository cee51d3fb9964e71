package testenv

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// Server is a PostgreSQL server for one test, which may kill it and start it again.
type Server struct {
	// URL names its database.
	URL string

	t        testing.TB
	bin, dir string
	port     int
	settings []string
	server   *exec.Cmd
	stdin    io.WriteCloser
}

const runScript = `"$BIN/postgres" -D "$DIR/data" -p "$PORT" -c listen_addresses=127.0.0.1 -c unix_socket_directories= -c fsync=off -c wal_level=logical "$@" >>"$DIR/log" 2>&1 &
pid=$!
trap '' INT TERM
read -r how
kill -${how:-QUIT} $pid
wait $pid`

// NewServer starts a server with settings such as max_prepared_transactions=10. It stops with the
// test, which belongs to the stage [Faults].
func NewServer(t testing.TB, settings ...string) *Server {
	t.Helper()
	needs(t, Faults)
	s := &Server{t: t}
	for _, setting := range settings {
		s.settings = append(s.settings, "-c", setting)
	}
	err := s.init()
	switch {
	case errors.Is(err, errNoBin) && os.Getenv("CI") != "true":
		t.Skip("testenv: ", err)
	case err != nil:
		t.Fatal("testenv: ", err)
	}
	t.Cleanup(func() {
		s.Kill()
		_ = os.RemoveAll(s.dir)
	})
	s.Start()
	return s
}

func (s *Server) init() (err error) {
	if s.bin, err = postgresBin(); err != nil {
		return err
	}
	if s.dir, err = os.MkdirTemp(dataDir, "tidewire-postgres-"); err != nil {
		return err
	}
	if s.port, err = freePort(); err != nil {
		return err
	}
	s.URL = fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable", s.port)
	return s.createData()
}

// Start starts the server after a Kill.
func (s *Server) Start() {
	s.t.Helper()
	if err := s.start(); err != nil {
		log, _ := os.ReadFile(s.log())
		s.t.Fatalf("testenv: PostgreSQL did not start: %v\n%s", err, log)
	}
}

func (s *Server) log() string { return filepath.Join(s.dir, "log") }

func (s *Server) start() (err error) {
	s.server = exec.Command("sh", append([]string{"-c", runScript, "postgres"}, s.settings...)...)
	s.server.Dir = s.dir
	s.server.Env = append(os.Environ(), "BIN="+s.bin, "DIR="+s.dir, "PORT="+strconv.Itoa(s.port), "LOCPATH="+s.dir)
	if err := unprivileged(s.server, s.dir); err != nil {
		return err
	}
	if s.stdin, err = s.server.StdinPipe(); err != nil {
		return err
	}
	before, _ := os.ReadFile(s.log())
	if err := s.server.Start(); err != nil {
		return err
	}
	for deadline := time.Now().Add(60 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		out, err := exec.Command(filepath.Join(s.bin, "psql"), "-X", s.URL, "-c", "SELECT 1").CombinedOutput()
		if err == nil {
			return nil
		}
		// A process of the server before was killed, and has not ended yet.
		if log, _ := os.ReadFile(s.log()); len(log) > len(before) && bytes.Contains(log[len(before):], []byte("is still in use")) {
			s.Kill()
			return s.start()
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%w: %s", err, out)
		}
	}
}

// Exec runs a program of PostgreSQL, or another one, as the server's user in the folder that has
// the folder data.
func (s *Server) Exec(name string, args ...string) {
	s.t.Helper()
	path := filepath.Join(s.bin, name)
	if _, err := os.Stat(path); err != nil {
		path = name
	}
	cmd := exec.Command(path, args...)
	cmd.Dir = s.dir
	if err := unprivileged(cmd, s.dir); err != nil {
		s.t.Fatal("testenv: ", err)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("testenv: %s: %v\n%s", cmd, err, out)
	}
}

// Freeze stops the server from doing anything, until Thaw. Its connections stay open.
func (s *Server) Freeze() { s.signal("STOP") }

// Thaw lets a frozen server go on.
func (s *Server) Thaw() { s.signal("CONT") }

func (s *Server) signal(name string) {
	s.t.Helper()
	s.Exec("sh", "-c", "p=$(head -n 1 data/postmaster.pid); kill -"+name+" $p $(ps -o pid= --ppid $p)")
}

// Kill ends the server at once, like a crash: data that were not flushed are lost.
func (s *Server) Kill() { s.end("QUIT") }

// Stop shuts the server down in an orderly way, and ends its connections.
func (s *Server) Stop() { s.end("INT") }

func (s *Server) end(how string) {
	if s.server == nil {
		return
	}
	_, _ = io.WriteString(s.stdin, how+"\n")
	_ = s.stdin.Close()
	_ = s.server.Wait() // its status is that of a server that was interrupted
	s.server = nil
}
