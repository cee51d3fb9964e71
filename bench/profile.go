package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// profilerSource is compiled into a profiled server, because the shipped binary has no profiler.
// The handler of net/http/pprof needs a profile's length in advance, so two routes replace it.
const profilerSource = `package main

import (
	"bytes"
	"net/http"
	_ "net/http/pprof"
	"os"
	"runtime/pprof"
)

func init() {
	var cpu bytes.Buffer
	http.HandleFunc("/cpu/start", func(http.ResponseWriter, *http.Request) {
		cpu.Reset()
		pprof.StartCPUProfile(&cpu)
	})
	http.HandleFunc("/cpu/stop", func(w http.ResponseWriter, _ *http.Request) {
		pprof.StopCPUProfile()
		w.Write(cpu.Bytes())
	})
	go http.ListenAndServe(os.Getenv("BENCH_PPROF"), nil)
}
`

// buildProfiled builds cmd/tidewire with profilerSource as an additional file.
func buildProfiled(ctx context.Context, path string) error {
	out, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	added, err := filepath.Abs("../cmd/tidewire/profiler.go")
	if err != nil {
		return err
	}
	source, overlayFile := out+".source", out+".overlay"
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{added: source}})
	if err != nil {
		return err
	}
	err = errors.Join(
		os.MkdirAll(filepath.Dir(out), 0o755),
		os.WriteFile(source, []byte(profilerSource), 0o644),
		os.WriteFile(overlayFile, overlay, 0o644),
	)
	if err != nil {
		return err
	}
	return runQuietly(exec.CommandContext(ctx, "go", "build", "-C", "..", "-overlay", overlayFile, "-o", out, "./cmd/tidewire"))
}

// profiled runs work. If the server has a profiler, it writes a CPU profile of that time and a heap
// profile of its end, to files named after -profile and the label.
func (s *syncServer) profiled(label string, work func() error) error {
	if s.profiler == "" {
		return work()
	}
	if _, err := fetch(s.profiler + "/cpu/start"); err != nil {
		return err
	}
	if err := work(); err != nil {
		return err
	}
	name := *profile + "." + strings.NewReplacer(", ", "-", " ", "-").Replace(label)
	for _, p := range []struct{ route, suffix string }{{"/cpu/stop", ".cpu"}, {"/debug/pprof/heap?gc=1", ".heap"}} {
		data, err := fetch(s.profiler + p.route)
		if err != nil {
			return err
		}
		if err := os.WriteFile(name+p.suffix, data, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// fetch returns the body of a successful GET. The address has no scheme.
func fetch(address string) ([]byte, error) {
	resp, err := http.Get("http://" + address)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", address, resp.Status)
	}
	return io.ReadAll(resp.Body)
}
