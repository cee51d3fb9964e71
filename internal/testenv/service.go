package testenv

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Service is a server for one test, which may kill it, start it again and freeze it. It ends with
// the test, and with the test process, however that ends.
type Service struct {
	// Addr is its host and port, on loopback.
	Addr string
	// Dir is its working directory.
	Dir string

	t       testing.TB
	command []string
	process *exec.Cmd
	stdin   io.WriteCloser // names of signals; the server is killed at its end
	stdout  io.Reader      // a line for each signal that was sent
}

// redisProgram may be another compatible server, such as Valkey.
func redisProgram() string { return cmp.Or(os.Getenv("TIDEWIRE_TEST_REDIS"), "redis-server") }

// Redis starts a Redis that keeps nothing, with more arguments such as --requirepass.
func Redis(t testing.TB, args ...string) *Service {
	t.Helper()
	return newService(t, redisProgram(), func(port string) []string {
		return append([]string{"--port", port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no"}, args...)
	})
}

// RedisCluster starts a Redis Cluster of two servers. do sends a command to one of them and returns
// the answer.
func RedisCluster(t testing.TB, do func(s *Service, words ...string) string) []*Service {
	t.Helper()
	var nodes []*Service
	for _, slots := range [][]string{{"0", "8191"}, {"8192", "16383"}} {
		bus := FreePort(t)
		node := Redis(t, "--cluster-enabled", "yes", "--cluster-port", bus)
		do(node, append([]string{"CLUSTER", "ADDSLOTSRANGE"}, slots...)...)
		if len(nodes) > 0 {
			host, port, _ := strings.Cut(node.Addr, ":")
			do(node, "CONFIG", "SET", "cluster-announce-ip", host)
			do(nodes[0], "CLUSTER", "MEET", host, port, bus)
		}
		nodes = append(nodes, node)
	}
	for _, node := range nodes {
		Eventually(t, "the cluster is complete", func() bool {
			return strings.Contains(do(node, "CLUSTER", "INFO"), "cluster_state:ok")
		})
	}
	return nodes
}

// NATS starts a NATS server, with more arguments such as --user.
func NATS(t testing.TB, args ...string) *Service {
	t.Helper()
	return newService(t, "nats-server", func(port string) []string {
		return append([]string{"--port", port, "--addr", "127.0.0.1"}, args...)
	})
}

// Sentinel starts a Redis Sentinel with a configuration file, which it writes to.
func Sentinel(t testing.TB, file string) *Service {
	t.Helper()
	return newService(t, redisProgram(), func(port string) []string {
		return []string{file, "--port", port, "--bind", "127.0.0.1", "--sentinel"}
	})
}

// SentinelOf starts a Sentinel that fails a master over, under the name "main". Start it when the
// replicas are in sync, because it looks for new ones only every ten seconds.
//
// It pings once a second, so a shorter patience takes a healthy master for dead. By default, a
// failover that it has abandoned is not tried again for six minutes.
func SentinelOf(t testing.TB, master *Service) *Service {
	t.Helper()
	host, port, _ := strings.Cut(master.Addr, ":")
	conf := "sentinel monitor main " + host + " " + port + " 1\n" +
		"sentinel down-after-milliseconds main 3000\n" +
		"sentinel failover-timeout main 10000\n"
	return Sentinel(t, configFile(t, conf))
}

// HAProxy starts an HAProxy. config returns its configuration for the address that it must bind.
func HAProxy(t testing.TB, config func(addr string) string) *Service {
	t.Helper()
	return newService(t, "haproxy", func(port string) []string {
		return []string{"-db", "-f", configFile(t, config("127.0.0.1:"+port))}
	})
}

// Nginx starts an nginx with directives for its http block, and for its one server block.
func Nginx(t testing.TB, http, server string) *Service {
	t.Helper()
	return newService(t, "nginx", func(port string) []string {
		config := "daemon off; master_process off; pid nginx.pid; events {} http { access_log off;\n"
		for _, name := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
			config += name + "_temp_path " + name + ";\n"
		}
		config += http + "server { listen 127.0.0.1:" + port + ";\n" + server + "} }"
		return []string{"-p", ".", "-e", "stderr", "-c", configFile(t, config)}
	})
}

// configFile returns the path of a new file with a text.
func configFile(t testing.TB, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// newService starts a program. args returns its arguments.
func newService(t testing.TB, program string, args func(port string) []string) *Service {
	t.Helper()
	path := Program(t, program)
	port := FreePort(t)
	s := &Service{t: t, Addr: "127.0.0.1:" + port, Dir: t.TempDir(), command: append([]string{path}, args(port)...)}
	t.Cleanup(s.Kill)
	s.Start()
	return s
}

// FreePort returns a free loopback port.
func FreePort(t testing.TB) string {
	t.Helper()
	port, err := freePort()
	if err != nil {
		t.Fatal("testenv: ", err)
	}
	return strconv.Itoa(port)
}

// serviceScript gives a server the signals that it reads. A server with several threads stops a
// little after its signal.
const serviceScript = `"$@" >>log 2>&1 &
pid=$!
trap '' INT TERM
while read -r how; do
	kill -"$how" $pid
	while [ "$how" = STOP ] && read -r _ _ state _ </proc/$pid/stat && [ "$state" != T ]; do sleep 0.01; done
	echo
done
kill -KILL $pid
wait $pid`

// Start starts the server after a Kill, and returns when it accepts connections.
func (s *Service) Start() {
	s.t.Helper()
	s.process = exec.Command("sh", append([]string{"-c", serviceScript, "service"}, s.command...)...)
	s.process.Dir = s.Dir
	var err error
	if s.stdin, err = s.process.StdinPipe(); err != nil {
		s.t.Fatal("testenv: ", err)
	}
	if s.stdout, err = s.process.StdoutPipe(); err != nil {
		s.t.Fatal("testenv: ", err)
	}
	if err := s.process.Start(); err != nil {
		s.t.Fatal("testenv: ", err)
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		err := s.probe(deadline)
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			log, _ := os.ReadFile(filepath.Join(s.Dir, "log"))
			s.t.Fatalf("testenv: %s did not start: %v\n%s", strings.Join(s.command, " "), err, log)
		}
	}
}

// probe connects to the server. Redis opens its ports one after another and answers only when it
// has them all, so it also has to answer a command.
func (s *Service) probe(deadline time.Time) error {
	conn, err := net.DialTimeout("tcp", s.Addr, time.Second)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if filepath.Base(s.command[0]) != filepath.Base(redisProgram()) {
		return nil
	}
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "PING\r\n"); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 1))
	return err
}

// PID is the process that runs the server, as its only child.
func (s *Service) PID() int { return s.process.Process.Pid }

// Kill ends the server at once, like a crash.
func (s *Service) Kill() {
	if s.process == nil {
		return
	}
	_ = s.stdin.Close()
	_ = s.process.Wait() // its status is that of a killed server
	s.process = nil
}

// Freeze stops the server from doing anything, until Thaw. Its connections stay open.
func (s *Service) Freeze() { s.signal("STOP") }

// Thaw lets a frozen server go on.
func (s *Service) Thaw() { s.signal("CONT") }

func (s *Service) signal(name string) {
	s.t.Helper()
	_, err := fmt.Fprintln(s.stdin, name)
	if err == nil {
		_, err = s.stdout.Read(make([]byte, 1))
	}
	if err != nil {
		s.t.Fatal("testenv: ", err)
	}
}
