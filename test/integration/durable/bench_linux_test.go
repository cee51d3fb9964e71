package durable_test

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket/wsjson"

	"github.com/tidewire/tidewire/client/durable"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// peer is a server in a process of its own.
type peer struct {
	url string
	pid int
}

func startPeer(b *testing.B, port string, command *exec.Cmd) peer {
	command.Stderr = os.Stderr
	check(b, command.Start())
	b.Cleanup(func() {
		_ = command.Process.Kill()
		_ = command.Wait()
	})
	testenv.Eventually(b, "the server", func() bool {
		conn, err := net.Dial("tcp", "127.0.0.1:"+port)
		return err == nil && conn.Close() == nil
	})
	return peer{"http://127.0.0.1:" + port, command.Process.Pid}
}

// cpu returns the user and system time that the process has taken.
func (p peer) cpu() time.Duration {
	stat := must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.pid)))
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')'):]))
	return time.Duration(must(strconv.Atoi(fields[12]))+must(strconv.Atoi(fields[13]))) * 10 * time.Millisecond
}

const secret = "secret-of-the-tokens-0123456789abcdef"

// startTidewire has the set-up of the guide: streams in SQLite, behind a row guard. Each chat has
// two members.
func startTidewire(b *testing.B, binary string, chats int) peer {
	dir, port := b.TempDir(), testenv.FreePort(b)
	db := must(sqlite.OpenDatabase(filepath.Join(dir, "app.db"), sqlite.DatabaseOptions{Logger: quiet}))
	for _, statement := range []string{
		`CREATE TABLE chats (id INTEGER PRIMARY KEY)`,
		`CREATE TABLE members (user_id TEXT, chat INTEGER, PRIMARY KEY (user_id, chat))`,
		fmt.Sprintf(`WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < %d) INSERT INTO chats SELECT i FROM n`, chats),
		`INSERT INTO members SELECT id || '-0', id FROM chats UNION ALL SELECT id || '-1', id FROM chats`,
	} {
		check(b, db.Write(b.Context(), func(tx *sqlite.Tx) error {
			_, err := tx.Exec(statement)
			return err
		}))
	}
	check(b, db.Close())
	config := fmt.Sprintf(`{database: "sqlite:app.db", backend_keys: [{name: app, key: %s}, {name: operator, key: %s, role: admin}], auth: {jwt: {secret: %s}},
		streams: {objects: "sqlite:streams.db"}, profiling: true, log: {level: warn},
		entities: [{name: chat, from: chats, visible: "id IN (SELECT chat FROM members WHERE user_id = $actor.id)"}],
		durable_streams: [{pattern: "reply.{chat}.{run}", guard: authenticated, row: {entity: chat, key: {id: chat}}}]}`, key, operatorKey, secret)
	check(b, os.WriteFile(filepath.Join(dir, "tidewire.yaml"), []byte(config), 0o600))
	command := exec.Command(binary, "serve", "--addr", "127.0.0.1:"+port, "-c", "tidewire.yaml")
	command.Dir = dir
	p := startPeer(b, port, command)
	testenv.Eventually(b, "readiness", func() bool { return strings.Contains(p.get("/readyz"), `"ready"`) })
	return p
}

func (p peer) get(path string) string {
	r := must(http.NewRequest(http.MethodGet, p.url+path, nil))
	r.Header.Set("Authorization", "Bearer "+operatorKey)
	response := must(http.DefaultClient.Do(r))
	defer func() { _ = response.Body.Close() }()
	return string(must(io.ReadAll(response.Body)))
}

// metric returns 0 for a server that does not have it.
func (p peer) metric(name string) (value float64) {
	_, rest, _ := strings.Cut(p.get("/metrics"), "\n"+name+" ")
	_, _ = fmt.Sscan(rest, &value)
	return value
}

func tokenOf(user string) string {
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":%q,"exp":%d}`, user, time.Now().Add(time.Hour).Unix()))
	mac := hmac.New(sha256.New, []byte(secret))
	_, _ = mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil))
}

func startReference(b *testing.B, dir, dataDir string) peer {
	port := testenv.FreePort(b)
	const script = `import { DurableStreamTestServer as Server } from '@durable-streams/server'
		await new Server({ host: '127.0.0.1', port: %s, compression: false, dataDir: %q || undefined }).start()`
	command := exec.Command("node", "--input-type=module", "-e", fmt.Sprintf(script, port, dataDir))
	command.Dir = dir
	return startPeer(b, port, command)
}

type token struct {
	Type  string `json:"type"`
	Delta string `json:"delta"`
	At    int64  `json:"at"`
}

// follower begins to read a stream as a user, and returns what passes on its tokens until its end.
type follower func(ctx context.Context, user, name string) (run func(take func(token)) error)

// followBySubscription reads as the TypeScript client does, on a connection of each user.
func followBySubscription(b *testing.B, p peer) follower {
	return func(ctx context.Context, user, name string) func(func(token)) error {
		conn := subscribe(b, p.url, tokenOf(user), name, `{"offset":0}`)
		return func(take func(token)) error {
			defer func() { _ = conn.CloseNow() }()
			for {
				var m struct {
					Data           []token
					ClosedBy, Code string
				}
				if err := wsjson.Read(ctx, conn, &m); err != nil || m.Code != "" {
					return errors.Join(err, errors.New(m.Code))
				}
				for _, t := range m.Data {
					take(t)
				}
				if m.ClosedBy != "" {
					return nil
				}
			}
		}
	}
}

func followByEvents(p peer, client *http.Client) follower {
	return func(ctx context.Context, user, name string) func(func(token)) error {
		opts := as(p.url, tokenOf(user))
		opts.HTTPClient = client
		return func(take func(token)) error {
			for value, err := range durable.Read(ctx, opts, name) {
				var t token
				if err := errors.Join(err, json.Unmarshal(value, &t)); err != nil {
					return err
				}
				take(t)
			}
			return nil
		}
	}
}

// runReplies streams replies of 50 tokens a second, each to two readers. It returns the sorted
// times from token to reader, and the server's CPU time meanwhile.
func runReplies(b *testing.B, p peer, client *http.Client, follow follower, replies, tokens int) (delays []time.Duration, cpu, took time.Duration) {
	writing := leasing(p.url)
	writing.HTTPClient = client
	ctx, cancel := context.WithTimeout(b.Context(), 5*time.Minute)
	defer cancel()
	var all sync.WaitGroup
	var mu sync.Mutex
	origin, begin := time.Now(), make(chan struct{})
	for i := range replies {
		name := fmt.Sprintf("reply.%d.%d", i, origin.UnixNano())
		w := must(durable.Create(ctx, writing, name))
		for member := range 2 {
			run := follow(ctx, fmt.Sprint(i, "-", member), name)
			all.Go(func() {
				var mine []time.Duration
				if err := run(func(t token) { mine = append(mine, time.Since(origin)-time.Duration(t.At)) }); err != nil {
					b.Errorf("reading: %v", err)
				}
				mu.Lock()
				defer mu.Unlock()
				delays = append(delays, mine...)
			})
		}
		all.Go(func() {
			<-begin
			// A token counts from when it was due, so a load generator that lags hides nothing.
			due := time.Since(origin) + 50*time.Millisecond*time.Duration(i)/time.Duration(replies)
			for range tokens {
				time.Sleep(due - time.Since(origin))
				_ = w.Write(token{"text-delta", " token", int64(due)}) // Close reports a failure.
				due += 20 * time.Millisecond
			}
			if err := w.Close(); err != nil {
				b.Errorf("writing: %v", err)
			}
		})
		time.Sleep(2 * time.Millisecond) // The server limits how fast clients connect.
	}
	time.Sleep(time.Second) // The last readers connect.
	if file := os.Getenv("TIDEWIRE_PROFILE"); file != "" {
		all.Go(func() {
			if err := os.WriteFile(file, []byte(p.get("/v1/profiles/cpu?seconds=8")), 0o600); err != nil {
				b.Error(err)
			}
		})
	}
	before, began := p.cpu(), time.Now()
	close(begin)
	all.Wait()
	if len(delays) != 2*replies*tokens {
		b.Fatalf("%d tokens arrived, want %d", len(delays), 2*replies*tokens)
	}
	slices.Sort(delays)
	return delays, p.cpu() - before, time.Since(began)
}

// The server "tidewire" gets batches of writes and subscriptions. "protocol" is the same one with a
// request for each append, and server-sent events. TIDEWIRE_REFERENCE names a directory in which
// @durable-streams/server is installed, and TIDEWIRE_PROFILE a file for the server's CPU profile.
// TIDEWIRE_BINARY replaces this commit's binary, for comparisons. Run with -benchtime=1x.
func BenchmarkReplies(b *testing.B) {
	const tokens = 500
	binary := os.Getenv("TIDEWIRE_BINARY")
	if binary == "" {
		binary = filepath.Join(b.TempDir(), "tidewire")
		check(b, exec.Command("go", "build", "-o", binary, "../../../cmd/tidewire").Run())
	}
	reference := os.Getenv("TIDEWIRE_REFERENCE")
	for _, server := range []string{"tidewire", "protocol", "reference"} {
		for _, replies := range []int{200, 1000} {
			b.Run(fmt.Sprint(server, "/", replies), func(b *testing.B) {
				transport := &http.Transport{MaxIdleConnsPerHost: 4096, DisableCompression: true}
				defer transport.CloseIdleConnections()
				client := &http.Client{Transport: withoutBatches{transport}}
				var p peer
				switch {
				case server != "reference":
					p = startTidewire(b, binary, replies)
				case reference == "":
					b.Skip("TIDEWIRE_REFERENCE is not set")
				default:
					p = startReference(b, reference, b.TempDir())
				}
				follow := followByEvents(p, client)
				if server == "tidewire" {
					client = &http.Client{Transport: transport}
					follow = followBySubscription(b, p)
				}
				for b.Loop() {
					delays, cpu, took := runReplies(b, p, client, follow, replies, tokens)
					b.ReportMetric(cpu.Seconds()/took.Seconds(), "cores")
					b.ReportMetric(float64(delays[len(delays)/2].Milliseconds()), "p50-ms")
					b.ReportMetric(float64(delays[len(delays)*99/100].Milliseconds()), "p99-ms")
					if batches := p.metric("tidewire_durable_stream_appends_total"); batches > 0 {
						b.ReportMetric(float64(cpu.Microseconds())/batches, "cpu-µs/batch")
						b.ReportMetric(float64(replies*tokens)/batches, "tokens/batch")
					}
				}
			})
		}
	}
}
