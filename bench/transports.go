package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/cli/load"
	"github.com/tidewire/tidewire/internal/node/protocol/fallback/fallbacktest"
)

const (
	transportsFirstPort = 18101
	transportsConns     = 1000
	// Streams count toward http_connections, which the limit on open files can lower.
	transportsIdle = 4000
	// longestTurn ends a turn whose window stays full, because a server has dropped subscribers.
	longestTurn = 10 * time.Second
)

// transports compares the cost of a delivery over HTTP streaming with that over WebSocket. The
// servers run side by side and take short turns, so that other work on the machine affects all.
func transports(ctx context.Context, _ []target) error {
	targets, err := transportTargets(ctx)
	if err != nil {
		return err
	}
	for _, workload := range []struct {
		title string
		run   load.Run
	}{
		{"64 messages in flight", load.Run{Window: 64, Messages: 400}},
		{"40 messages a second", load.Run{Rate: 40, Messages: 20}},
	} {
		printHeading(fmt.Sprintf("Transports: %d subscribers, %s", transportsConns, workload.title),
			"server | CPU µs a delivery | to the first row | lost | out of order")
		if err := compareInTurns(ctx, targets, workload.run); err != nil {
			return err
		}
		fmt.Println()
	}
	return idleConnections(ctx, targets, transportsIdle)
}

// transportTargets builds the servers, and gives each transport a process and a port of its own.
func transportTargets(ctx context.Context) ([]target, error) {
	if *otherBinary == "" {
		if err := buildTidewire(ctx); err != nil {
			return nil, err
		}
	}
	if err := centrifugo().build(ctx); err != nil {
		return nil, err
	}
	config, err := filepath.Abs("tidewire.yaml")
	if err != nil {
		return nil, err
	}
	binary, err := filepath.Abs(cmp.Or(*otherBinary, filepath.Join(*bin, "tidewire")))
	if err != nil {
		return nil, err
	}
	targets := []target{
		tidewireAt("tidewire", binary, config, transportsFirstPort),
		tidewireAt("tidewire-stream", binary, config, transportsFirstPort+1),
		centrifugoAt("centrifugo", transportsFirstPort+2),
		centrifugoAt("centrifugo-stream", transportsFirstPort+3),
	}
	if *baseline == "" {
		return targets, nil
	}
	older, err := filepath.Abs(*baseline)
	return append(targets, tidewireAt("baseline", older, config, transportsFirstPort+4)), err
}

func tidewireAt(name, binary, config string, port int) target {
	addr := "127.0.0.1:" + strconv.Itoa(port)
	t := tidewire()
	t.name = name
	t.health = addr + "/healthz"
	t.url = "ws://" + addr + "/v1/socket"
	t.command = func(ctx context.Context) *exec.Cmd {
		cmd := exec.CommandContext(ctx, binary, "serve", "-c", config, "--addr", addr)
		// A server locks the data files in its folder, so each needs its own.
		cmd.Dir = filepath.Join(*bin, "data-"+name)
		cmd.Err = cmp.Or(cmd.Err, os.MkdirAll(cmd.Dir, 0o755))
		return cmd
	}
	if strings.HasSuffix(name, "-stream") {
		t.transport = tidewireStream("http://" + addr)
	}
	return t
}

func centrifugoAt(name string, port int) target {
	addr := "127.0.0.1:" + strconv.Itoa(port)
	t := centrifugo()
	t.name = name
	t.health = addr + "/health"
	t.url = "ws://" + addr + "/connection/websocket"
	t.command = func(ctx context.Context) *exec.Cmd {
		return exec.CommandContext(ctx, filepath.Join(*bin, "centrifugo"), "--config", "centrifugo.json",
			"--http_server.port", strconv.Itoa(port), "--http_server.address", "127.0.0.1")
	}
	if strings.HasSuffix(name, "-stream") {
		// This client sends no pongs, so the server must not ping it.
		t.env = []string{"CENTRIFUGO_HTTP_STREAM_ENABLED=true", "CENTRIFUGO_CLIENT_PING_INTERVAL=1h"}
		t.transport = centrifugoStream("http://" + addr)
	}
	return t
}

// tidewireStream gives each subscriber one HTTP/1.1 connection, which all its requests reuse.
func tidewireStream(url string) load.Transport {
	return func(ctx context.Context, say []string, take func([]byte)) error {
		c := fallbacktest.Client{HTTP: newStreamClient(), URL: url}
		defer c.HTTP.CloseIdleConnections()
		if err := c.Open(ctx); err != nil {
			return err
		}
		if err := c.Send(ctx, say...); err != nil {
			return err
		}
		return c.Follow(ctx, true, take)
	}
}

// centrifugoStream sends the commands as the body of one request, and reads a frame from each line.
func centrifugoStream(url string) load.Transport {
	return func(ctx context.Context, say []string, take func([]byte)) error {
		commands := strings.NewReader(strings.Join(say, "\n"))
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/connection/http_stream", commands)
		if err != nil {
			return err
		}
		response, err := newStreamClient().Do(request)
		if err != nil {
			return err
		}
		defer func() { _ = response.Body.Close() }()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("the stream got %s", response.Status)
		}
		lines := bufio.NewScanner(response.Body)
		lines.Buffer(make([]byte, 16<<10), 1<<20)
		for lines.Scan() {
			take(lines.Bytes())
		}
		return lines.Err()
	}
}

func newStreamClient() *http.Client {
	return &http.Client{Transport: &http.Transport{MaxConnsPerHost: 1, DisableCompression: true}}
}

// contender is a running server with its subscribers, and the totals of its turns.
type contender struct {
	server    *server
	fleet     *load.Fleet
	publisher *publisher

	cpu                       time.Duration
	delivered, lost, disorder uint64
}

func (c *contender) takeTurn(ctx context.Context, run load.Run, counts bool) error {
	run.Publish = c.publisher.to("bench")
	run.Publishers = c.publisher.workers
	run.Marker = marker
	run.Size = payloadSize
	run.FanOut = transportsConns
	run.Duration = longestTurn
	before := cpuOf(c.server.cmd.Process.Pid)
	result, err := c.fleet.Drive(ctx, run)
	if err != nil || !counts {
		return err
	}
	c.cpu += cpuOf(c.server.cmd.Process.Pid) - before
	c.delivered += result.Delivered
	c.lost += result.Lost
	c.disorder += result.Disorder
	return nil
}

func (c *contender) microseconds() float64 {
	return float64(c.cpu.Microseconds()) / float64(c.delivered)
}

// compareInTurns prints a row for each target. The first turn only warms the servers up.
func compareInTurns(ctx context.Context, targets []target, run load.Run) error {
	var contenders []*contender
	for _, t := range targets {
		s, err := t.start(ctx)
		if err != nil {
			return fmt.Errorf("start %s: %w", t.name, err)
		}
		defer s.stop()
		f, err := s.fleet(ctx, transportsConns, oneChannel)
		if err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
		defer f.Close()
		p, err := s.publisher(ctx, s)
		if err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
		defer p.close()
		contenders = append(contenders, &contender{server: s, fleet: f, publisher: p})
	}
	for turn := range 1 + *rounds {
		for _, c := range contenders {
			if err := c.takeTurn(ctx, run, turn > 0); err != nil {
				return fmt.Errorf("%s: %w", c.server.name, err)
			}
		}
	}
	for _, c := range contenders {
		fmt.Printf("| %s | %.2f | %.2f | %d | %d |\n", c.server.name, c.microseconds(),
			c.microseconds()/contenders[0].microseconds(), c.lost, c.disorder)
	}
	return nil
}
