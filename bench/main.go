// Command bench compares Tidewire with other servers: the same load, in one run, on one machine.
//
//	go run . [-quick] [-only fanout,rate,mixed,idle,presence,dial,recovery,backlog,commit,shared,restart,cluster,engines,writes] [-rivals tidewire,classic,centrifugo,nats]
//
// It builds the servers, starts one at a time, and drives it from this process. CPU is that of the
// server's process alone. Tidewire is the shipped binary. A publisher uses one WebSocket, or HTTP
// for servers whose name ends in -http. No server is made to collect garbage.
//
// The last six need PostgreSQL installed, of which they start a private server. All but cluster are
// live queries or writes, and know no rivals. Writes fail where they are far from their target.
//
// -rivals none -only transports compares HTTP streaming with WebSocket, in Tidewire and Centrifugo.
// -baseline adds the WebSocket of an older binary.
//
// # Applications
//
// These scenarios run the shipped binary over an en-US database. They need Linux and PostgreSQL 15
// or newer with ICU. Select them with -rivals none -only NAME.
//
//	mix      an issue tracker's writes, with -clients boards open and -rate writes a second
//	status   the same, with boards that show only the issues whose state is 'open'
//	kinds    each kind of those writes on its own
//	viewers  1,000 viewers of one board, with and without access rules
//	open     opening 10,000 boards
//	totals   a count and a sum over 1,000,000 rows
//	search   500 full-text searches under the mix, with both replica identities
//	filters  2,000 different filters under the mix, and the cost of a new form of filter
//	reads    GET /v1/queries with 1, 2, 8 and 64 callers
//	storm    2,000 first reads of 100 ms each
//	imports  one large INSERT beside the clients of another table
//	tables   starting with 1,000 tables
//	start    memory and CPU of a start with a generated configuration, and with ten times that
//	pgbench  a declared update beside the same UPDATE from pgbench
//	updates  that declared update alone, under a membership rule, and inserts from 2 ms away
//	policy   a stranger's new membership, with 1,000 subscribers under an evaluated policy
//
// The first five and updates also run with -database sqlite or mysql, or with a list such as
// postgres,mysql. Mix and kinds run beside Zero with -zero. The first eight fail unless every
// client ends with the rows that the database has. -baseline adds an older binary to the run.
//
// Live endpoints have a kanban board, and three scenarios.
//
//	endpoints  pages beside polling, with a Node backend; it also needs make and npm
//	kanban     the server's signals, in the parts of -kanban; also with -database
//	pacing     a person's page loads beside live tabs, in the parts of -pacing and the rows of -tabs
//
// A team chat has five queries on each client, and a rule on every table. Its scenarios check the
// clients' rows too.
//
//	chat         opening -clients screens with -queries, each of -actions, and their mix at -rate
//	chatzero     the mix without the unread counts, beside Zero with -zero
//	company      the same screens in each of -companies, with new channels and colleagues
//	companyzero  those changes beside Zero
//	overload     a minute of the chat at twice the rate that the server sustains
//	kept         the chat with the closed channels that the option instant keeps
//	crowd        10,000 users of the chat and of the tracker under default limits, with a restart
//
// A wiki has nine queries and a document on each client, and a tree of -pages that inherit their
// shares. Its scenarios check the clients' rows too.
//
//	wiki      opening -clients screens and each of -parts, under each form of -rules
//	wikizero  the same without documents, searches and dashboards, beside Zero with -zero
//	guest     guests and members open the list of all pages that they can see
//
// These have the database 2 ms away, and check the clients' rows too.
//
//	wikirestart  a mutation's first callers, and a restart under -clients users of a wiki of -pages
//	backfill     an update of -rows old messages beside -clients users of the chat
//	datatable    -clients users open a filtered page and its total, in a table of -rows
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"math"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/cli/load"
)

const (
	marker      = "~b~"
	payloadSize = 128
)

var (
	quick        = flag.Bool("quick", false, "shorter runs, for a look")
	only         = flag.String("only", "idle,fanout,rate,mixed,presence,dial,recovery,backlog,commit,shared,restart,cluster,engines,writes,mix,kinds,viewers,open,totals,search,filters,reads,storm,imports,tables,start,pgbench,chat,chatzero,company,companyzero,overload,kept,crowd,wiki,wikizero,guest,wikirestart,backfill,datatable,policy,endpoints", "scenarios")
	which        = flag.String("rivals", "tidewire,history,batched,tidewire-http,portable,kernel,classic,centrifugo,centrifugo-pooled,centrifugo-http,centrifugo-pooled-http,nats", "servers")
	rounds       = flag.Int("rounds", 3, "rounds of each measurement; the median counts")
	profile      = flag.String("profile", "", "write profiles of the server to files that start with this name, in backlog and the application scenarios")
	zeroDir      = flag.String("zero", "", "folder in which @rocicorp/zero@1.14.0 is installed, for the scenarios mix, kinds, chatzero, companyzero and wikizero")
	otherBinary  = flag.String("tidewire", "", "a binary that the application scenarios measure instead of this checkout")
	baseline     = flag.String("baseline", "", "a second binary that the application scenarios measure")
	databaseKind = flag.String("database", "postgres", "postgres, mysql or sqlite, or a list of them, for the scenarios mix, status, kinds, viewers, open and updates")
	clientCount  = flag.Int("clients", 0, "clients of an application scenario; zero means its default")
	rowCount     = flag.Int("rows", 0, "rows that backfill updates, or that the table of datatable has; zero means the default")
	writeRate    = flag.Float64("rate", 20, "writes a second in mix, kinds, totals and search; if given, also in chat and chatzero")
	seconds      = flag.Int("seconds", 0, "length of each measurement of an application scenario; zero means its default")
	kindNames    = flag.String("kinds", "edit,issue,label,delete", "writes of the scenario kinds; also comment, reassign, close, member and rename")
	filterNames  = flag.String("filters", "none,columns,all,forms", "parts of the scenario filters")
	bin          = flag.String("bin", "bin", "folder for built servers")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	var targets []target
	for _, t := range allTargets() {
		if slices.Contains(strings.Split(*which, ","), t.name) {
			if err := t.build(ctx); err != nil {
				return fmt.Errorf("build %s: %w", t.name, err)
			}
			targets = append(targets, t)
		}
	}
	fmt.Printf("# %s, %s, %d cores, %s\n\n", time.Now().Format("2006-01-02"), cpuModel(), runtime.NumCPU(), runtime.Version())
	databases := strings.Split(*databaseKind, ",")
	for _, s := range []struct {
		name string
		run  func(context.Context, []target) error
	}{
		{"idle", idle},
		{"fanout", fanOut},
		{"rate", rate},
		{"mixed", mixed},
		{"presence", roster},
		{"dial", dialRate},
		{"recovery", recovery},
		{"backlog", backlog},
		{"commit", commit},
		{"shared", shared},
		{"restart", restart},
		{"cluster", cluster},
		{"before", before},
		{"transports", transports},
		{"engines", engines},
		{"writes", writes},
		{"mix", boardMix},
		{"status", statusMix},
		{"kinds", kinds},
		{"viewers", manyViewers},
		{"open", openBoards},
		{"totals", totals},
		{"search", search},
		{"filters", filters},
		{"reads", concurrentReads},
		{"storm", readStorm},
		{"imports", imports},
		{"tables", tables},
		{"start", startUp},
		{"pgbench", pgbench},
		{"updates", updates},
		{"chat", chat},
		{"chatzero", chatBesideZero},
		{"company", company},
		{"companyzero", companyBesideZero},
		{"overload", chatOverload},
		{"kept", chatWithKeptResults},
		{"crowd", crowd},
		{"wiki", wiki},
		{"wikizero", wikiBesideZero},
		{"guest", guestList},
		{"wikirestart", wikiRestart},
		{"backfill", backfill},
		{"datatable", dataTable},
		{"policy", evaluatedPolicy},
		{"endpoints", liveEndpoints},
		{"kanban", kanban},
		{"pacing", pacing},
	} {
		if !slices.Contains(strings.Split(*only, ","), s.name) {
			continue
		}
		for _, kind := range databases {
			*databaseKind = kind
			if err := s.run(ctx, targets); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
	}
	return nil
}

func cpuModel() string {
	b, _ := os.ReadFile("/proc/cpuinfo")
	_, rest, _ := strings.Cut(string(b), "model name\t: ")
	model, _, _ := strings.Cut(rest, "\n")
	return model
}

// server is a running target.
type server struct {
	target
	cmd *exec.Cmd
}

func (t target) start(ctx context.Context) (*server, error) {
	if resp, err := http.Get("http://" + t.health); err == nil {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("%s is already in use, perhaps by another benchmark", t.health)
	}
	cmd := t.command(ctx)
	cmd.Stderr = nil
	cmd.Env = append(os.Environ(), t.env...)
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	s := &server{t, cmd}
	for range 200 {
		resp, err := http.Get("http://" + t.health)
		if err == nil {
			_ = resp.Body.Close()
			return s, nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	s.stop()
	return nil, errors.New("it does not respond")
}

func (s *server) stop() {
	_ = s.cmd.Process.Kill()
	_ = s.cmd.Wait()
}

func (s *server) usage() load.Usage {
	u, err := load.UsageOf(s.cmd.Process.Pid)
	if err != nil {
		log.Fatal(err)
	}
	return u
}

func (s *server) fleet(ctx context.Context, conns int, channel func(i int) string) (*load.Fleet, error) {
	return load.Dial(ctx, load.Options{
		URL: s.url, Subprotocols: s.subprotocols, Conns: conns, Retry: true, SayBinary: s.binary,
		Say:   func(i int) []string { return s.subscribe(i, channel(i)) },
		Ready: s.ready, ReadyCount: s.readyCount, Marker: []byte(marker), OnFrame: s.onFrame,
		Transport: s.transport,
	})
}

func oneChannel(int) string { return "bench" }

// measured is one measurement with the cost of the server.
type measured struct {
	load.Result
	cpu, user float64 // microseconds a delivery
}

// measure drives the load some rounds and returns the median by CPU.
func (s *server) measure(ctx context.Context, f *load.Fleet, r load.Run) (measured, error) {
	var all []measured
	for range *rounds {
		before := s.usage()
		res, err := f.Drive(ctx, r)
		if err != nil {
			return measured{}, err
		}
		after := s.usage()
		m := measured{Result: res}
		m.cpu = float64((after.CPU() - before.CPU()).Microseconds()) / float64(res.Delivered)
		m.user = float64((after.User - before.User).Microseconds()) / float64(res.Delivered)
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b measured) int { return int(math.Copysign(1, a.cpu-b.cpu)) })
	return all[len(all)/2], nil
}

// each runs f with every target that can do the scenario, one at a time.
func each(ctx context.Context, targets []target, f func(*server) error) error {
	for _, t := range targets {
		s, err := t.start(ctx)
		if err != nil {
			return fmt.Errorf("start %s: %w", t.name, err)
		}
		err = f(s)
		s.stop()
		if err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
	}
	return nil
}

func idle(ctx context.Context, targets []target) error {
	conns := 9000
	if *quick {
		conns = 2000
	}
	return idleConnections(ctx, targets, conns)
}

func idleConnections(ctx context.Context, targets []target, conns int) error {
	fmt.Printf("## Idle connections: %d, one subscription each\n\n| server | bytes a connection | set-up a second | CPU µs a set-up |\n|---|---|---|---|\n", conns)
	err := each(ctx, targets, func(s *server) error {
		if strings.HasSuffix(s.name, "-http") || s.name == "history" || s.name == "kernel" {
			return nil
		}
		base := s.usage()
		start := time.Now()
		f, err := s.fleet(ctx, conns, oneChannel)
		if err != nil {
			return err
		}
		took := time.Since(start)
		defer f.Close()
		up := s.usage()
		time.Sleep(time.Second)
		up.RSS = s.usage().RSS
		fmt.Printf("| %s | %d | %.0f | %.0f |\n", s.name, (up.RSS-base.RSS)/uint64(conns), float64(conns)/took.Seconds(), float64((up.CPU()-base.CPU()).Microseconds())/float64(conns))
		return nil
	})
	fmt.Println()
	return err
}

func fanOut(ctx context.Context, targets []target) error {
	for _, conns := range []int{1000, 5000} {
		deliveries := 20_000_000
		if *quick {
			deliveries = 3_000_000
		}
		fmt.Printf("## Fan-out, %d connections × %d bytes, at most 64 messages in flight\n\n| server | CPU µs a delivery | user | thousand delivered/s | lost | out of order |\n|---|---|---|---|---|---|\n", conns, payloadSize)
		err := each(ctx, targets, func(s *server) error {
			f, err := s.fleet(ctx, conns, oneChannel)
			if err != nil {
				return err
			}
			defer f.Close()
			p, err := s.publisher(ctx, s)
			if err != nil {
				return err
			}
			defer p.close()
			n := uint64(float64(deliveries) * s.share / float64(conns))
			m, err := s.measure(ctx, f, load.Run{
				Publish: p.to("bench"), Publishers: p.workers, Marker: marker, Size: payloadSize, FanOut: conns, Window: 64, Messages: n,
			})
			if err != nil {
				return err
			}
			fmt.Printf("| %s | %.2f | %.2f | %.0f | %d | %d |\n", s.name, m.cpu, m.user, m.PerSecond()/1000, m.Lost, m.Disorder)
			return nil
		})
		if err != nil {
			return err
		}
		fmt.Println()
	}
	return nil
}

func rate(ctx context.Context, targets []target) error {
	for _, c := range []struct{ conns, rate int }{{1000, 40}, {1000, 200}, {5000, 8}} {
		d := 10 * time.Second
		if *quick {
			d = 4 * time.Second
		}
		fmt.Printf("## Fixed rate, one message at a time: %d connections × %d messages/s\n\n| server | CPU µs a delivery | user | p50 ms | p99 ms | lost |\n|---|---|---|---|---|---|\n", c.conns, c.rate)
		err := each(ctx, targets, func(s *server) error {
			f, err := s.fleet(ctx, c.conns, oneChannel)
			if err != nil {
				return err
			}
			defer f.Close()
			p, err := s.publisher(ctx, s)
			if err != nil {
				return err
			}
			defer p.close()
			m, err := s.measure(ctx, f, load.Run{
				Publish: p.to("bench"), Publishers: 1, Marker: marker, Size: payloadSize, FanOut: c.conns, Rate: float64(c.rate), Duration: d,
			})
			if err != nil {
				return err
			}
			fmt.Printf("| %s | %.2f | %.2f | %.1f | %.1f | %d |\n", s.name, m.cpu, m.user, ms(m.P50), ms(m.P99), m.Lost)
			return nil
		})
		if err != nil {
			return err
		}
		fmt.Println()
	}
	return nil
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// mixed is 5,000 connections in 1,000 channels of 50: each connection has ten.
func mixed(ctx context.Context, targets []target) error {
	const conns, channels, perConn, members = 5000, 1000, 10, 50
	// Tidewire rejects commands once one connection has 1 MiB of them in progress.
	const inFlight = 1000
	messages := 60_000
	if *quick {
		messages = 10_000
	}
	fmt.Printf("## Mixed: %d connections, %d channels of %d, publications to all\n\n| server | CPU µs a delivery | user | thousand delivered/s | lost |\n|---|---|---|---|---|\n", conns, channels, members)
	err := each(ctx, targets, func(s *server) error {
		if s.subscribeMany == nil {
			return nil
		}
		many := s.target
		many.subscribe = func(i int, _ string) []string {
			names := make([]string, perConn)
			for k := range names {
				names[k] = fmt.Sprintf("bench%d", (i*perConn+k)%channels)
			}
			return s.subscribeMany(i, names)
		}
		many.readyCount = s.readyMany(perConn)
		ms := &server{many, s.cmd}
		f, err := ms.fleet(ctx, conns, oneChannel)
		if err != nil {
			return err
		}
		defer f.Close()
		p, err := s.publisher(ctx, s)
		if err != nil {
			return err
		}
		defer p.close()
		var next atomic.Uint64
		m, err := ms.measure(ctx, f, load.Run{
			Publish: func(ctx context.Context, w int, seq uint64, data string) error {
				return p.to(fmt.Sprintf("bench%d", next.Add(1)%channels))(ctx, w, seq, data)
			},
			Publishers: p.workers, Marker: marker, Size: payloadSize, FanOut: members, Window: inFlight, Messages: uint64(messages),
		})
		if err != nil {
			return err
		}
		fmt.Printf("| %s | %.2f | %.2f | %.0f | %d |\n", s.name, m.cpu, m.user, m.PerSecond()/1000, m.Lost)
		return nil
	})
	fmt.Println()
	return err
}

// roster is what 10,000 members joining one room cost.
func roster(ctx context.Context, targets []target) error {
	members := 10_000
	if *quick {
		members = 2000
	}
	fmt.Printf("## Presence: %d members join one room, all of them observers\n\n| server | members | seconds | CPU s | CPU µs a join | bytes to all observers | bytes a connection |\n|---|---|---|---|---|---|---|\n", members)
	err := each(ctx, targets, func(s *server) error {
		if s.join == nil || strings.HasSuffix(s.name, "-http") || s.name == "history" {
			return nil
		}
		members := members
		if s.maxMembers > 0 {
			members = min(members, s.maxMembers)
		}
		joining := s.target
		joining.subscribe = s.join
		js := &server{joining, s.cmd}
		base := s.usage()
		start := time.Now()
		f, err := js.fleet(ctx, members, oneChannel)
		if err != nil {
			return err
		}
		defer f.Close()
		settle(f)
		took, after := time.Since(start)-500*time.Millisecond, s.usage()
		fmt.Printf("| %s | %d | %.1f | %.1f | %.0f | %d | %d |\n", s.name, members, took.Seconds(), (after.CPU() - base.CPU()).Seconds(),
			float64((after.CPU()-base.CPU()).Microseconds())/float64(members), f.Bytes(), (after.RSS-base.RSS)/uint64(members))
		return nil
	})
	fmt.Println()
	return err
}

// settle returns when no frame has been read for half a second.
func settle(f *load.Fleet) {
	for last := f.Frames(); ; {
		time.Sleep(500 * time.Millisecond)
		n := f.Frames()
		if n == last {
			return
		}
		last = n
	}
}

// dialRate is how fast connections are set up and ended again.
func dialRate(ctx context.Context, targets []target) error {
	conns, times := 2000, 5
	if *quick {
		times = 2
	}
	fmt.Printf("## Set-up: %d connections with one subscription, opened and closed %d times\n\n| server | set-ups a second | CPU µs a set-up |\n|---|---|---|\n", conns, times)
	err := each(ctx, targets, func(s *server) error {
		// which never forgets a connection
		if strings.HasSuffix(s.name, "-http") || s.name == "history" || s.name == "kernel" {
			return nil
		}
		base := s.usage()
		start := time.Now()
		for range times {
			f, err := s.fleet(ctx, conns, oneChannel)
			if err != nil {
				return err
			}
			f.Close()
		}
		took, after := time.Since(start), s.usage()
		n := float64(conns * times)
		fmt.Printf("| %s | %.0f | %.0f |\n", s.name, n/took.Seconds(), float64((after.CPU()-base.CPU()).Microseconds())/n)
		return nil
	})
	fmt.Println()
	return err
}

// goBuild builds a package of this module, or installs one of another.
func goBuild(ctx context.Context, pkg, name string) error {
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	out := dir + "/" + *bin
	path := out + "/" + name
	if strings.Contains(pkg, "@") {
		if _, err := os.Stat(path); err == nil {
			return nil // a released version does not change
		}
		cmd := exec.CommandContext(ctx, "go", "install", pkg)
		cmd.Env = append(os.Environ(), "GOBIN="+out)
		return runQuietly(cmd)
	}
	return runQuietly(exec.CommandContext(ctx, "go", "build", "-o", path, pkg))
}

func runQuietly(cmd *exec.Cmd) error {
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%w\n%s", err, out.String())
	}
	return nil
}
