// Package dev is the development server. It trusts local clients, keeps channels in memory, serves
// a start page, and replaces its node whenever the configuration or the schema changes.
package dev

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mattn/go-isatty"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/cli/typegen"
	"github.com/tidewire/tidewire/internal/doctor/checks"
	"github.com/tidewire/tidewire/internal/node/declared"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/adminui"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/server/configfile"
	"github.com/tidewire/tidewire/internal/server/console"
	"github.com/tidewire/tidewire/wire"
)

// Options configures [Run].
type Options struct {
	// Source reads the configuration. With its Database, the start page previews all tables.
	Source *configfile.Loader
	// Port is the first port that is tried. Zero means any.
	Port int
	// LAN accepts other devices on the network. They need the key.
	LAN bool
	// Key is the development key. Empty means a new one.
	Key string
	// NoOpen keeps the browser from opening the start page.
	NoOpen bool
	// Types names a file whose TypeScript definitions are kept up to date, in the form of Typing.
	Types  string
	Typing typegen.Options

	Stdout, Stderr io.Writer
}

// devPorts is how many ports are tried.
const devPorts = 20

// readyWait is how long a new configuration may take until its server is ready.
const readyWait = time.Minute

// lookInterval is how often the configuration file is looked at, and the start page told.
const lookInterval = 100 * time.Millisecond

// dev is a running `tidewire dev`. A new configuration is served by a new server, which takes the
// place of the one before.
type dev struct {
	*server.Development
	opts   Options
	facts  Facts
	toOpen chan string // tables that the start page asks for; never closed

	// Owned by Run.
	databases map[config.Secret]*devDatabase
	opened    map[string]bool // tables that have a preview
	schema    schemaWatch
	monitor   checks.Monitor

	// Set by begin.
	kept *server.Streams // of all servers
	http *http.Server

	now     atomic.Pointer[site]
	running sync.WaitGroup // the servers
	failed  chan error
}

// site is a server of one configuration.
type site struct {
	*server.Server
	end       context.CancelFunc
	tables    devTables
	id        string
	mutations []declared.Mutation

	application *devApplication // nil if nothing is declared
	// hasEndpoints means that the configuration has what live endpoints need.
	hasEndpoints bool
}

func (s *site) declares(mutation string) bool {
	return slices.ContainsFunc(s.mutations, func(m declared.Mutation) bool { return m.Name == mutation || slices.Contains(m.Aliases, mutation) })
}

// Run serves until ctx ends.
func Run(ctx context.Context, o Options) error {
	// What reads the log may end first. Then writing fails, and does not end the server.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	source := o.Source
	cfg, file, err := source.Load()
	if err != nil {
		return err
	}
	logger := server.NewLogger(cfg.Log, &slog.LevelVar{}, o.Stderr)
	d := &dev{Development: server.NewDevelopment(cmp.Or(o.Key, rand.Text()), logger), opts: o, failed: make(chan error, 1)}
	d.toOpen = make(chan string)
	d.databases, d.opened = map[config.Secret]*devDatabase{}, map[string]bool{}
	network := o.network()
	listeners, err := listenNear(network.hosts, o.Port)
	if err != nil {
		return err
	}
	port := listeners[0].Addr().(*net.TCPAddr).Port
	d.facts = newDevFacts(d.Development, port, network.advertised)
	d.URL, d.facts.Database = d.facts.Address, source.Database != ""

	ctx, cancel := context.WithCancel(ctx)
	defer d.cleanUp()
	defer d.running.Wait()
	defer d.monitor.Stop()
	defer cancel()
	if err := d.begin(ctx, cfg, listeners); err != nil {
		if ctx.Err() != nil {
			return nil // stopped before the database was there
		}
		return source.Locate(err)
	}
	defer func() { _ = d.http.Close() }()
	d.greet(port)
	d.check(ctx, cfg, o.Stdout)
	return d.follow(ctx, source.Loaded(file), cfg)
}

// check gives the present server its findings, and prints them.
func (d *dev) check(ctx context.Context, cfg config.Config, out io.Writer) {
	d.monitor.Check(ctx, d.now.Load().Server, cfg, func(f finding.Finding) { fmt.Fprint(out, f.Text()) })
}

// begin serves the first configuration. It closes the listeners if it cannot.
func (d *dev) begin(ctx context.Context, cfg config.Config, listeners []net.Listener) (err error) {
	memory := config.Defaults()
	memory.Streams.Channels, memory.Streams.Objects = "memory", "memory"
	if d.kept, err = server.OpenStreams(memory, d.Log); err == nil {
		err = d.replace(ctx, cfg)
	}
	if err != nil {
		for _, l := range listeners {
			_ = l.Close()
		}
		return err
	}
	d.http = server.NewHTTPServer(memory, d, d.Log)
	for _, l := range listeners {
		d.running.Go(func() {
			if err := d.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				d.fail(fmt.Errorf("serve: %w", err))
			}
		})
	}
	return nil
}

func (d *dev) fail(err error) {
	select {
	case d.failed <- err:
	default:
	}
}

// envTestLANHost lets a test run --lan without a network. If it is set, the server stays on the
// loopback and advertises its value, a name that the test's browser resolves to 127.0.0.1.
const envTestLANHost = "TIDEWIRE_TEST_LAN_HOST"

// devNetwork is where `tidewire dev` can be reached.
type devNetwork struct {
	hosts      []string // to listen on
	advertised string   // the host that other devices open; empty if there is none
}

// network returns where the server listens, and what it tells other devices.
func (o Options) network() devNetwork {
	if !o.LAN {
		return devNetwork{hosts: devHosts(false)}
	}
	if name := o.Source.Getenv(envTestLANHost); name != "" {
		return devNetwork{hosts: devHosts(false), advertised: name}
	}
	network := devNetwork{hosts: devHosts(true)}
	if ip := ownAddress(); ip != nil {
		network.advertised = ip.String()
	}
	return network
}

// devHosts returns the hosts to listen on: the wildcard with lan, and otherwise the loopback.
func devHosts(lan bool) []string {
	if lan {
		return []string{""}
	}
	// The name localhost may resolve to either address, and another program could take the other.
	hosts := []string{"127.0.0.1"}
	if l, err := net.Listen("tcp", "[::1]:0"); err == nil {
		_ = l.Close()
		hosts = append(hosts, "::1")
	}
	return hosts
}

// listenNear listens on one port of all hosts. If the port is taken it takes the next that is free.
func listenNear(hosts []string, port int) (listeners []net.Listener, err error) {
	for try := range devPorts {
		var l []net.Listener
		next := port
		if port != 0 {
			next += try
		}
		if l, err = listenAll(hosts, next); err == nil {
			return l, nil
		}
	}
	return nil, fmt.Errorf("listen: none of %d ports from %d on is free: %w", devPorts, port, err)
}

// listenAll listens on the same port of all hosts, or on none.
func listenAll(hosts []string, port int) (listeners []net.Listener, err error) {
	for _, host := range hosts {
		l, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
		if err != nil {
			for _, l := range listeners {
				_ = l.Close()
			}
			return nil, err
		}
		port = l.Addr().(*net.TCPAddr).Port
		listeners = append(listeners, l)
	}
	return listeners, nil
}

// replace starts a server of a configuration. Once it serves, the one before ends, and its clients
// come to the new one. If it cannot start, nothing changes.
func (d *dev) replace(ctx context.Context, cfg config.Config) error {
	cfg.TLS = config.TLS{}
	cfg.Timing.DrainWindow = 0
	if _, err := checks.VerdictOnFile(ctx, cfg); err != nil {
		return err
	}
	before := d.now.Load()
	if cfg.Database != "" {
		if _, err := d.database(ctx, cfg); err != nil {
			return err
		}
	}
	d.schema.loaded = d.schemaVersion(ctx, cfg) // first, so that no later migration is missed
	declared := cfg
	cfg, tables, err := d.withPreviews(ctx, cfg)
	if err != nil {
		return err
	}
	db, closeDB, err := d.open(ctx, cfg, &tables.devFeed)
	if err != nil {
		return err
	}
	s, err := server.New(ctx, cfg, d.Development, d.kept, db, d.Log)
	if err == nil {
		staged := s.Staged()
		staged.Config = declared // The previews are for the start page alone.
		err = checks.VerdictOnDatabase(ctx, staged)
	}
	if err != nil {
		closeDB()
		return err
	}
	own, end := context.WithCancel(ctx)
	d.running.Go(func() {
		defer closeDB()
		defer end()
		var keys sync.WaitGroup
		defer keys.Wait()
		keys.Go(func() { s.RunAuth(own) })
		if err := s.Node.Run(own); err != nil {
			d.fail(err)
		}
		end()
	})
	soon, cancel := context.WithTimeout(own, readyWait)
	defer cancel()
	if err := server.AwaitReady(soon, s.Ready); err != nil {
		end()
		return err
	}
	application := describeApplication(ctx, declared, s)
	if !tables.Private {
		declared = cfg
	}
	if err := d.writeTypes(ctx, declared); err != nil {
		end()
		return err
	}
	hasEndpoints := cfg.Database != "" && len(cfg.BackendKeys) > 0
	d.now.Store(&site{s, end, tables, rand.Text(), cfg.Mutations, application, hasEndpoints})
	if before != nil {
		d.monitor.Stop() // It uses the database of that server.
		before.end()
		if notes := tables.devFeed.String(); notes != before.tables.devFeed.String() {
			fmt.Fprint(d.opts.Stdout, notes)
		}
	}
	return nil
}

// ServeHTTP serves the start page and its files, the client, and the node. The files and the client
// have no secrets.
func (d *dev) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if adminui.Handles(r) {
		adminui.Serve(w, r)
		return
	}
	s := d.now.Load()
	switch r.URL.Path {
	case console.ClientPath:
		console.ServeClient(w, r)
	case "/", "/start.js", "/style.css", "/icon.svg":
		console.Pages().ServeHTTP(w, r)
	case "/dev.json", "/tables.json", "/metrics":
		if !d.Trusts(r) {
			problems := &rest.Problems{Refused: func(wire.Code) {}, Logger: d.Log}
			problems.Write(w, wire.Errorf(wire.CodeOriginForbidden, "this needs the development key: open %s, or add ?key= to the address", d.URL))
			return
		}
		if r.URL.Path == "/metrics" {
			s.Node.ServeHTTP(w, r)
			return
		}
		if r.URL.Path == "/tables.json" {
			d.serveTables(w, r, s.tables)
			return
		}
		facts := d.facts
		facts.Application, facts.Endpoints = s.application, s.hasEndpoints
		rest.Answer(w, facts)
	default:
		if r.Method == http.MethodPost {
			seen := &server.Status{Headers: w.Header()}
			defer func() {
				d.SawRequest(r, seen.Code)
				if name, ok := strings.CutPrefix(r.URL.Path, "/v1/mutations/"); ok && seen.Code == http.StatusNotFound && !s.declares(name) {
					d.Log.Warn("a client called an undeclared mutation; its writes wait until you declare it or reload the page", "mutation", name)
				}
			}()
			w = &witness{w, seen}
		}
		s.Node.ServeHTTP(w, r)
	}
}

// witness sees the status of an answer.
type witness struct {
	http.ResponseWriter
	seen *server.Status
}

func (w *witness) WriteHeader(code int) {
	w.seen.WriteHeader(code)
	w.ResponseWriter.WriteHeader(code)
}

func (w *witness) Write(p []byte) (int, error) {
	w.seen.WriteHeader(http.StatusOK)
	return w.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController reach the writer.
func (w *witness) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// follow reads the configuration again when its file has changed, and tells the start page what is
// new, until ctx ends or a server fails.
func (d *dev) follow(ctx context.Context, taken configfile.Content, cfg config.Config) error {
	tick := time.NewTicker(lookInterval)
	defer tick.Stop()
	last, told := taken, []byte(nil)
	var file *configState
	if taken.File != configfile.None {
		file = &configState{File: taken.File}
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-d.failed:
			return err
		case name := <-d.toOpen:
			d.opened[name] = true
			if err := d.replace(ctx, cfg); err != nil && ctx.Err() == nil {
				delete(d.opened, name)
				file = &configState{File: taken.File, Error: err.Error()}
				d.Log.Error("cannot replicate the table", "table", name, "error", err)
			} else if err == nil {
				d.check(ctx, cfg, io.Discard) // The configuration is the same, and its findings are printed.
			}
		case <-tick.C:
		}
		now := d.opts.Source.Look(taken)
		if now == last && (now != taken || d.migrated(ctx, cfg)) { // what writes a file may do it in steps
			taken, file = now, &configState{File: now.File}
			next, err := d.take(ctx, now)
			if err != nil && ctx.Err() == nil {
				file.Error = err.Error()
				d.Log.Error("invalid configuration; keeping the previous one", "error", err)
			} else if err == nil {
				file.Changes = changes("", reflect.ValueOf(cfg), reflect.ValueOf(next))
				cfg = next
				d.Log.Info("configuration reloaded", "changes", file.Changes)
				d.check(ctx, cfg, d.opts.Stdout)
			}
		}
		if file != nil && file.File == configfile.None && file.Error == "" && file.Changes == nil {
			file = nil
		}
		last = now
		told = d.tell(ctx, devState{Config: file}, told)
	}
}

// take serves the configuration of a file.
func (d *dev) take(ctx context.Context, now configfile.Content) (config.Config, error) {
	if now.Err != "" {
		return config.Config{}, config.Errorf("%s", now.Err)
	}
	cfg, err := d.opts.Source.Decode(now.File, []byte(now.Data))
	if err == nil {
		err = d.replace(ctx, cfg)
		err = d.opts.Source.Locate(err)
	}
	return cfg, err
}

// greet says where the server is, and opens the start page for a person at a terminal.
func (d *dev) greet(port int) {
	if d.opts.Port != 0 && port != d.opts.Port {
		fmt.Fprintf(d.opts.Stdout, "Port %d is not free.\n\n", d.opts.Port)
	}
	next := "  " + d.facts.Command
	if d.now.Load().application != nil {
		next = "Open that address to view your application as any user."
	} else if d.now.Load().hasEndpoints {
		next = "Start your application, and open that address to see its live endpoints."
	}
	if d.now.Load().hasEndpoints && port != defaultPort {
		next += fmt.Sprintf("\nYour backend needs TIDEWIRE_URL=http://127.0.0.1:%d to find this port.", port)
	}
	fmt.Fprintf(d.opts.Stdout, `Tidewire dev on %s

Undeclared channels, streams and objects are open. Not for production.
Channel history is kept in memory only.

%s

Console  %s/console/
Key      %s
Stop     Ctrl-C
`, d.URL, next, d.URL, d.Key)
	if text := d.now.Load().tables.String(); text != "" {
		fmt.Fprint(d.opts.Stdout, "\n", text)
	}
	if d.facts.Phone != nil {
		fmt.Fprintf(d.opts.Stdout, "\n%s", d.facts.Phone)
	}
	if out, ok := d.opts.Stdout.(*os.File); ok && !d.opts.NoOpen && d.opts.Source.Getenv("CI") == "" && isatty.IsTerminal(out.Fd()) {
		if err := openBrowser(d.URL, d.opts.Source.Getenv); err != nil {
			d.Log.Debug("the browser did not open", "error", err)
		}
	}
}

// openBrowser shows a page to a person, and does not wait for it.
func openBrowser(url string, getenv func(string) string) error {
	switch {
	case runtime.GOOS == "darwin":
		return exec.Command("open", url).Run()
	case runtime.GOOS == "windows":
		return exec.Command("rundll32", "url.dll,FileProtocolHandler", url).Run()
	case cmp.Or(getenv("DISPLAY"), getenv("WAYLAND_DISPLAY")) == "":
		return errors.New("no display is available") // and xdg-open would take one for text
	}
	// Ctrl-C ends what belongs to the terminal, which the browser must not.
	return exec.Command("setsid", "--fork", "xdg-open", url).Run()
}
