package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/cli/load"
	"github.com/tidewire/tidewire/internal/testenv"
)

// The second node of a cluster listens here.
const (
	tidewireSecond   = "127.0.0.1:18091"
	centrifugoSecond = "18093"
)

var sharing = flag.String("engines", "postgres,redis,nats", "what the nodes of a cluster share")

// engine is what two nodes share.
type engine struct {
	name, url  string
	centrifugo []string // the environment that makes Centrifugo use it
	cpu        func(ctx context.Context) (time.Duration, error)
	stop       func()
}

func startEngine(ctx context.Context, name string) (*engine, error) {
	if name == "postgres" {
		db, err := startPostgres(ctx)
		if err != nil {
			return nil, err
		}
		return &engine{name, db.url, []string{
			"CENTRIFUGO_BROKER_ENABLED=true", "CENTRIFUGO_BROKER_TYPE=postgres",
			"CENTRIFUGO_BROKER_POSTGRES_DSN=" + db.url, "CENTRIFUGO_BROKER_POSTGRES_USE_NOTIFY=true",
			"CENTRIFUGO_BROKER_POSTGRES_BINARY_DATA=true", // as JSONB the text of a message would change
			"CENTRIFUGO_CONTROLLER_ENABLED=true", "CENTRIFUGO_CONTROLLER_TYPE=postgres",
			"CENTRIFUGO_CONTROLLER_POSTGRES_DSN=" + db.url, "CENTRIFUGO_CONTROLLER_POSTGRES_USE_NOTIFY=true",
		}, db.cpu, db.stop}, nil
	}
	l := &lab{}
	var s *testenv.Service
	var centrifugo []string
	switch name {
	case "redis":
		s = testenv.Redis(l)
		centrifugo = []string{"CENTRIFUGO_ENGINE_TYPE=redis", "CENTRIFUGO_ENGINE_REDIS_ADDRESS=redis://" + s.Addr}
	case "nats": // over which Centrifugo has no history
		s = testenv.JetStream(l)
		centrifugo = []string{"CENTRIFUGO_BROKER_ENABLED=true", "CENTRIFUGO_BROKER_TYPE=nats", "CENTRIFUGO_BROKER_NATS_URL=nats://" + s.Addr}
	default:
		return nil, fmt.Errorf("no engine %q", name)
	}
	return &engine{name, name + "://" + s.Addr, centrifugo, func(context.Context) (time.Duration, error) {
		children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", s.PID()))
		if err != nil {
			return 0, err
		}
		pid, err := strconv.Atoi(strings.TrimSpace(string(children)))
		if err != nil {
			return 0, err
		}
		return cpuOf(pid), nil
	}, l.stop}, nil
}

// clustered makes two nodes of a server that share an engine. The publisher speaks to the first,
// the subscribers to the second.
func clustered(t target, e *engine) (first, second target, ok bool) {
	switch t.name {
	case "history":
		t.env = append(slices.Clone(t.env), "TIDEWIRE_CLUSTER="+e.url)
		t.publisher = httpPublisher(64, "Bearer "+backendKey, func(channel, data string) (string, string) {
			return "http://" + tidewireAddr + "/v1/channels/" + channel + "/messages", `{"data":` + data + `}`
		})
		second = t
		second.command = serve("history", tidewireSecond)
		second.health, second.url = tidewireSecond+"/healthz", "ws://"+tidewireSecond+"/v1/socket"
	case "centrifugo":
		t.publisher = centrifugoAPI()
		t.env = slices.Concat(t.env, e.centrifugo, []string{"CENTRIFUGO_CHANNEL_WITHOUT_NAMESPACE_HISTORY_SIZE=1000", "CENTRIFUGO_CHANNEL_WITHOUT_NAMESPACE_HISTORY_TTL=1h"})
		second = t
		second.command = func(ctx context.Context) *exec.Cmd {
			return exec.CommandContext(ctx, *bin+"/centrifugo", "--config", "centrifugo.json", "--http_server.port", centrifugoSecond, "--http_server.address", "127.0.0.1")
		}
		second.health, second.url = "127.0.0.1:"+centrifugoSecond+"/health", "ws://127.0.0.1:"+centrifugoSecond+"/connection/websocket"
	default:
		return t, t, false
	}
	return t, second, true
}

// cluster publishes on one node to 200 subscribers on another.
func cluster(ctx context.Context, targets []target) error {
	const subscribers = 200
	d := 10 * time.Second
	if *quick {
		d = 4 * time.Second
	}
	for name := range strings.SplitSeq(*sharing, ",") {
		fmt.Printf("## Two nodes that share %s: from one to %d subscribers on the other\n\n", name, subscribers)
		fmt.Println("| server | load | messages/s | p50 ms | p99 ms | CPU µs a delivery, node of the subscribers | both nodes | engine | engine, µs a message | lost |\n|---|---|---|---|---|---|---|---|---|---|")
		for _, t := range targets {
			e, err := startEngine(ctx, name)
			if err != nil {
				return err
			}
			first, second, ok := clustered(t, e)
			if ok {
				err = twoNodes(ctx, e, first, second, subscribers, d)
			}
			e.stop()
			if err != nil {
				return fmt.Errorf("%s: %w", t.name, err)
			}
		}
		fmt.Println()
	}
	return nil
}

func twoNodes(ctx context.Context, e *engine, first, second target, subscribers int, d time.Duration) error {
	a, err := first.start(ctx)
	if err != nil {
		return err
	}
	defer a.stop()
	b, err := second.start(ctx)
	if err != nil {
		return err
	}
	defer b.stop()
	f, err := b.fleet(ctx, subscribers, oneChannel)
	if err != nil {
		return err
	}
	defer f.Close()
	p, err := a.publisher(ctx, a)
	if err != nil {
		return err
	}
	defer p.close()
	name := strings.Replace(first.name, "history", "tidewire", 1)
	for _, l := range []struct {
		name       string
		publishers int
		rate       float64
	}{{"200 a second", 8, 200}, {"2,000 a second", 64, 2000}, {"as fast as it goes", p.workers, 0}} {
		engine, err := e.cpu(ctx)
		if err != nil {
			return err
		}
		before, other := b.usage(), a.usage()
		r, err := f.Drive(ctx, load.Run{
			Publish: p.to("bench"), Publishers: l.publishers, Marker: marker, Size: payloadSize, FanOut: subscribers, Window: 256, Rate: l.rate, Duration: d,
		})
		if err != nil {
			return err
		}
		after, others := b.usage(), a.usage()
		engineAfter, err := e.cpu(ctx)
		if err != nil {
			return err
		}
		each := func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(r.Delivered) }
		subscriber := after.CPU() - before.CPU()
		fmt.Printf("| %s | %s | %.0f | %.1f | %.1f | %.2f | %.2f | %.2f | %.0f | %d |\n", name, l.name, float64(r.Published)/d.Seconds(), ms(r.P50), ms(r.P99),
			each(subscriber), each(subscriber+others.CPU()-other.CPU()), each(engineAfter-engine), each(engineAfter-engine)*float64(subscribers), r.Lost)
	}
	return nil
}

// cpu is what the processes of the server have used, as the kernel counts it.
func (d *database) cpu(ctx context.Context) (sum time.Duration, err error) {
	pids, err := d.value(ctx, "SELECT string_agg(pid::text, ' ') FROM pg_stat_activity")
	if err != nil {
		return 0, err
	}
	for pid := range strings.FieldsSeq(pids) {
		var n int
		if _, err := fmt.Sscan(pid, &n); err != nil {
			return 0, err
		}
		if u, err := load.UsageOf(n); err == nil { // it may have ended
			sum += u.CPU()
		}
	}
	return sum, nil
}
