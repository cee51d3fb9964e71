package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/cli/demo"
	"github.com/tidewire/tidewire/internal/server/config"
)

// The nodes of `tidewire demo --cluster` are processes of their own, so that one can be killed. The
// first process starts them, and starts one that has ended again. It is their load balancer too.

const (
	demoNodeCount = 3
	// demoPrefix keeps the demo apart from a cluster that shares the same.
	demoPrefix = "tidewire_demo"
	// demoNodeRest is the time before a node that has ended is started again.
	demoNodeRest = time.Second
	// demoNodeEnd is how long a node may take to end.
	demoNodeEnd = 10 * time.Second
)

const demoNodesWelcome = `
Tidewire demo on http://%s: %d nodes that share one store

Open /room.html in two windows and move the mouse. Then kill a node: both cursors go on, and
nobody leaves. The node is started again.

Stop     Ctrl-C

`

// demoNodes are the nodes, as the process that starts them knows them.
type demoNodes struct {
	command []string // what each of them runs, but for its name
	stderr  io.Writer
	all     []*demoNode

	mu     sync.Mutex // for one line at a time
	stdout io.Writer
}

type demoNode struct {
	name string
	addr atomic.Pointer[string] // nil while it is not there
}

func (ns *demoNodes) say(format string, args ...any) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	fmt.Fprintf(ns.stdout, format, args...)
}

// runNodes runs the nodes until ctx ends.
func (d *demoCmd) runNodes(ctx context.Context, p *program, o demo.Options) error {
	if err := (config.Sharing{URL: d.Cluster, Prefix: demoPrefix}).Check(); err != nil {
		return &usageError{fmt.Errorf("--cluster: %w", err)}
	}
	l, err := demo.Listen(d.Addr)
	if err != nil {
		return fmt.Errorf("demo: listen: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	self, err := os.Executable()
	if err != nil {
		return err
	}
	nodes := &demoNodes{
		command: []string{self, "demo", "--addr", "127.0.0.1:0", "--dir", o.Dir, "--cluster", d.Cluster, "--node"},
		stdout:  p.stdout, stderr: p.stderr,
	}
	for i := range demoNodeCount {
		nodes.all = append(nodes.all, &demoNode{name: fmt.Sprintf("node-%d", i+1)})
	}
	srv := &http.Server{Handler: nodes.front(), ReadHeaderTimeout: 10 * time.Second, MaxHeaderBytes: 32 << 10}
	running.Go(func() { _ = srv.Serve(l) })
	defer func() { _ = srv.Close() }()
	for _, n := range nodes.all {
		// One after another: the first makes the files and the tables.
		started := make(chan error, 1)
		running.Go(func() { nodes.keep(ctx, n, started) })
		if err := <-started; ctx.Err() != nil {
			return nil
		} else if err != nil {
			return fmt.Errorf("demo: %s has not started: %w", n.name, err)
		}
	}
	nodes.say(demoNodesWelcome, l.Addr(), demoNodeCount)
	<-ctx.Done()
	return nil
}

// keep runs a node, again and again until ctx ends. started gets the result of the first start.
func (ns *demoNodes) keep(ctx context.Context, n *demoNode, started chan<- error) {
	begun := false
	for {
		err := ns.start(ctx, n, func() {
			if !begun {
				begun = true
				started <- nil
			}
		})
		if !begun {
			started <- err
			return
		}
		if ctx.Err() == nil {
			ns.say("%s has ended: %v\n", n.name, err)
		}
		if !backoff.Sleep(ctx, demoNodeRest) {
			return
		}
	}
}

// start runs a node until it ends, which is when its input does at the latest. It calls ready
// when the node serves.
func (ns *demoNodes) start(ctx context.Context, n *demoNode, ready func()) error {
	cmd := exec.CommandContext(ctx, ns.command[0], append(slices.Clone(ns.command[1:]), n.name)...)
	cmd.Stderr = ns.stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	cmd.Cancel, cmd.WaitDelay = in.Close, demoNodeEnd
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	defer n.addr.Store(nil)
	var addr string
	if _, err := fmt.Fscanln(out, &addr); err == nil {
		n.addr.Store(&addr)
		ns.say("%s is process %d, on http://%s\n", n.name, cmd.Process.Pid, addr)
		ready()
	}
	_, _ = io.Copy(io.Discard, out) // until it ends
	if err := cmd.Wait(); err != nil {
		return err
	}
	return errors.New("it was stopped")
}

// front passes each request on to some node that is there.
func (ns *demoNodes) front() http.Handler {
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "node" },
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
				for _, i := range rand.Perm(len(ns.all)) {
					addr := ns.all[i].addr.Load()
					if addr == nil {
						continue
					}
					if c, err := new(net.Dialer).DialContext(ctx, network, *addr); err == nil {
						return c, nil
					}
				}
				return nil, errors.New("no node is there")
			},
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
	}
}

// runNode is one of the nodes. It says its address, and ends with its input: then the process that
// started it is gone.
func (d *demoCmd) runNode(ctx context.Context, p *program, o demo.Options) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, p.stdin)
		cancel()
	}()
	// Three nodes would say thrice what nobody wants to know.
	o.Logger = slog.New(slog.NewTextHandler(p.stderr, &slog.HandlerOptions{Level: slog.LevelWarn})).With("node", d.Node)
	store, err := config.Sharing{URL: d.Cluster, Prefix: demoPrefix}.Open(o.Logger)
	if err != nil {
		return err
	}
	defer store.Close()
	if err := store.Check(ctx); err != nil {
		return err
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx)) // the node needs it to the end
	var following sync.WaitGroup
	defer following.Wait()
	defer stop()
	following.Go(func() {
		if err := store.Run(running); err != nil {
			o.Logger.Error("cluster engine stopped", "error", err)
		}
	})
	o.Name, o.Cluster, o.Stdout = d.Node, store, nil
	o.Ready = func(url string) { fmt.Fprintln(p.stdout, strings.TrimPrefix(url, "http://")) }
	return demo.Run(ctx, o)
}
