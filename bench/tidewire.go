package main

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

//go:embed config
var configFiles embed.FS

// configOf joins config/common.yaml and the named files of that folder.
func configOf(names ...string) string {
	var config []byte
	for _, name := range append([]string{"common"}, names...) {
		part, err := configFiles.ReadFile("config/" + name + ".yaml")
		if err != nil {
			log.Fatal(err)
		}
		config = append(config, part...)
	}
	return string(config)
}

// raisedLimits matches the limits of config/common.yaml.
var raisedLimits = regexp.MustCompile(`(?m)^limits:\n( .*\n)+`)

type namedConfig struct{ name, config string }

var visibleLine = regexp.MustCompile(`(?m)^( +)visible:.*$`)

// withAndWithoutRules returns a configuration, and the same with all rows open to all users.
func withAndWithoutRules(config string) []namedConfig {
	open := visibleLine.ReplaceAllString(config, `${1}visible: "TRUE"`+"\n"+`${1}write: "TRUE"`)
	return []namedConfig{{"with", config}, {"without", open}}
}

// tokenOf returns a user's credential, signed with the secret of config/common.yaml.
func tokenOf(user int) string {
	claims := jwt.MapClaims{"sub": strconv.Itoa(user), "exp": time.Now().Add(time.Hour).Unix()}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte("bench-secret-of-at-least-32-bytes"))
	if err != nil {
		log.Fatal(err)
	}
	return token
}

// binary is a Tidewire program, and its name in tables.
type binary struct {
	name, path string
	profiled   bool // whether it was built by buildProfiled
}

func currentBinary() binary {
	b := binary{name: "tidewire", path: cmp.Or(*otherBinary, filepath.Join(*bin, "tidewire"))}
	if *otherBinary == "" && *profile != "" {
		b.path += "-profiled"
		b.profiled = true
	}
	return b
}

// binaries returns the current binary, and the baseline if there is one.
func binaries() []binary {
	if *baseline == "" {
		return []binary{currentBinary()}
	}
	return []binary{currentBinary(), {name: "baseline", path: *baseline}}
}

// buildCurrent builds what [currentBinary] returns.
func buildCurrent(ctx context.Context) error {
	b := currentBinary()
	switch {
	case *otherBinary != "":
		return nil
	case b.profiled:
		return buildProfiled(ctx, b.path)
	default:
		return buildTidewire(ctx)
	}
}

// startTidewire starts a binary and waits until it is ready.
func startTidewire(ctx context.Context, b binary, databaseURL, config string) (*syncServer, error) {
	addr, err := freeAddr()
	if err != nil {
		return nil, err
	}
	return startTidewireAt(ctx, b, databaseURL, config, addr)
}

func startTidewireAt(ctx context.Context, b binary, databaseURL, config, addr string) (_ *syncServer, err error) {
	s := &syncServer{protocol: tidewireProtocol{}, addr: addr}
	s.startAgain = func() (*syncServer, error) { return startTidewireAt(ctx, b, databaseURL, config, addr) }
	if b.profiled {
		s.profiler, err = freeAddr()
		if err != nil {
			return nil, err
		}
	}
	dir, err := os.MkdirTemp("", "tidewire-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	file := filepath.Join(dir, "tidewire.yaml")
	if err := os.WriteFile(file, []byte(config), 0o644); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, b.path, "serve", "-c", file, "--addr", addr)
	cmd.Env = append(os.Environ(), "TIDEWIRE_DATABASE="+databaseURL, "BENCH_PPROF="+s.profiler)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	s.pid = cmd.Process.Pid
	s.stop = (&server{cmd: cmd}).stop
	s.terminate = func() error { return errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()) }
	return s, s.await(ctx, "/readyz")
}

// tidewireProtocol is the part of spec/protocol.md that one live query needs.
type tidewireProtocol struct{}

func (tidewireProtocol) connect(addr string, s subscription) (url string, subprotocols, say []string) {
	input := fmt.Sprintf(`{"p":%d}`, s.project)
	if s.term != "" {
		input = fmt.Sprintf(`{"q":%q}`, s.term)
	}
	input = cmp.Or(s.input, input)
	return "ws://" + addr + "/v1/socket", []string{"tidewire.1", "tidewire.token." + tokenOf(s.user)}, []string{
		`{"type":"hello","protocol":1}`,
		fmt.Sprintf(`{"type":"subscribe","sid":"q","query":%q,"input":%s}`, s.query, input),
	}
}

func (tidewireProtocol) heartbeat() string { return `{"type":"hello","protocol":1}` }

func (tidewireProtocol) completes(frame []byte) bool {
	return bytes.HasPrefix(frame, []byte(`{"type":"snapshot"`))
}

func (tidewireProtocol) result(_ subscription, frames [][]byte) ([]record, error) {
	var rows []record
	var version int
	for _, text := range frames {
		var frame struct {
			Type    string
			Version int
			Rows    []record
			Ops     []patchOp
		}
		if err := json.Unmarshal(text, &frame); err != nil {
			return nil, err
		}
		switch {
		case frame.Type == "snapshot":
			rows = frame.Rows
			version = frame.Version
		case frame.Type == "patch" && frame.Version > version+1:
			return nil, fmt.Errorf("version %d follows %d", frame.Version, version)
		case frame.Type == "patch" && frame.Version == version+1:
			for _, op := range frame.Ops {
				var err error
				rows, err = op.apply(rows)
				if err != nil {
					return nil, err
				}
			}
			version = frame.Version
		}
	}
	return rows, nil
}

// patchOp is a step of a patch. Rows have the key "id", except for the only row of a total.
type patchOp struct {
	Del any
	Put record
	At  int
}

func (op patchOp) apply(rows []record) ([]record, error) {
	if op.Put == nil {
		return slices.DeleteFunc(rows, func(r record) bool { return r["id"] == nil || r["id"] == op.Del }), nil
	}
	rows = slices.DeleteFunc(rows, func(r record) bool { return r["id"] == op.Put["id"] })
	if op.At > len(rows) {
		return nil, errors.New("a patch puts a row beyond the end of the result")
	}
	return slices.Insert(rows, op.At, op.Put), nil
}
