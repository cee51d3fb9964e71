package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// One line makes a server a node, in the file, in the environment or on the command line. Then a
// message of any node, or of the application's own transaction, reaches the subscribers of all.
// Shows C04 and C18.
func TestOneLineMakesACluster(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	pg := testenv.Postgres(t)
	nodes := []*running{
		serve(t, openYAML+"database: "+pg+"\ncluster: {engine: database}\n", nil),
		serve(t, openYAML, env{"TIDEWIRE_CLUSTER": pg}),
		serve(t, openYAML, nil, "--cluster", pg),
	}
	want := meet(t, nodes)
	conn, err := pgx.Connect(t.Context(), pg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(context.Background()) }()
	if _, err := conn.Exec(t.Context(), `SELECT tidewire.publish('room.1', '{"from":"sql"}')`); err != nil {
		t.Fatal(err)
	}
	want(`{"from":"sql"}`)
}

// Nodes may share a Redis as well.
// Shows C18 and S40.
func TestOneLineMakesAClusterWithRedis(t *testing.T) {
	t.Parallel()
	redis := "redis://" + testenv.Redis(t).Addr
	meet(t, []*running{
		serve(t, openYAML+"cluster: {engine: '"+redis+"'}\n", nil),
		serve(t, openYAML, env{"TIDEWIRE_CLUSTER": redis}),
	})
}

// Nodes may share a NATS with JetStream as well.
// Shows C18 and S40.
func TestOneLineMakesAClusterWithNATS(t *testing.T) {
	t.Parallel()
	nats := "nats://" + testenv.JetStream(t).Addr
	meet(t, []*running{
		serve(t, openYAML+"cluster: {engine: '"+nats+"'}\n", nil),
		serve(t, openYAML, env{"TIDEWIRE_CLUSTER": nats}),
	})
}

// meet checks that what a client of any node publishes reaches the clients of all. The returned
// function waits for another message.
func meet(t *testing.T, nodes []*running) (want func(data string)) {
	t.Helper()
	got := make(chan string, 100)
	clients := make([]*client.Client, len(nodes))
	for i, n := range nodes {
		clients[i] = connect(t, n.url, "")
		live := make(chan struct{})
		if _, err := clients[i].Subscribe("room.1", client.SubscribeOptions{
			OnSubscribed: func(client.Subscribed) { close(live) },
			OnMessage:    func(m client.Message) { got <- string(m.Data) },
		}); err != nil {
			t.Fatal(err)
		}
		<-live
	}
	want = func(data string) {
		t.Helper()
		for range nodes {
			if m := <-got; m != data {
				t.Errorf("got %s, want %s", m, data)
			}
		}
	}
	for _, c := range clients {
		if _, err := c.Publish(t.Context(), "room.1", "hello", client.PublishOptions{}); err != nil {
			t.Fatal(err)
		}
		want(`"hello"`)
	}
	return want
}

// Shows C19.
func TestClustersThatCannotWorkAreRefused(t *testing.T) {
	t.Parallel()
	for text, parts := range map[string][]string{
		"database: sqlite:a.db\ncluster: {engine: database}":                              {"SQLite is a file of one machine"},
		"database: sqlite:a.db\ncluster: {engine: 'postgres://x/y'}":                      {"SQLite is a file of one machine"},
		"streams: {channels: 'sqlite:a.db'}\ncluster: {engine: 'postgres://x/y'}":         {"streams.channels", "SQLite"},
		"cluster: {engine: database}":                                                     {"database is missing"},
		"cluster: {engine: 'sqlite:a.db'}":                                                {"cluster.engine", "postgres://"},
		"database: sqlite:a.db\ncluster: {engine: 'redis://x'}":                           {"SQLite is a file of one machine"},
		"streams: {channels: 'sqlite:a.db'}\ncluster: {engine: 'redis://x'}":              {"streams.channels", "SQLite"},
		"cluster: {engine: 'redis://u:hidden@x:y/z'}":                                     {"cluster", "port"},
		"cluster: {engine: 'redis://x?replica=1'}":                                        {"cluster", `"replica"`, "replicas"},
		"cluster: {engine: postgres}":                                                     {"cluster.engine", "postgres://"},
		"cluster: {engine: redis}":                                                        {"cluster.engine", "redis://"},
		"cluster: {engine: 'redis://x', prefix: '{a}'}":                                   {"cluster", "prefix"},
		"cluster: {engine: 'nats://u:hidden@x:y'}":                                        {"cluster", "port"},
		"cluster: {engine: 'nats://a,redis://b'}":                                         {"cluster", "nats://host:port"},
		"cluster: {engine: 'nats://x?copies=2'}":                                          {"cluster", "copies", "replicas"},
		"cluster: {engine: 'nats://x', prefix: 'a.b'}":                                    {"cluster", "prefix"},
		"database: sqlite:a.db\ncluster: {engine: 'nats://x'}":                            {"SQLite is a file of one machine"},
		"cluster: {engine: 'redis://x', address: '10.0.0.1:8080'}":                        {"cluster.address", "http://host:port"},
		"cluster: {engine: 'redis://x', address: 'http://u:hidden@x'}":                    {"cluster.address", "http://host:port"},
		"cluster: {engine: 'redis://x', address: 'http://x/path'}":                        {"cluster.address", "http://host:port"},
		"cluster: {durable: true}":                                                        {"cluster.engine is missing"},
		"database: 'postgres://x/y'\ncluster: {engine: database, prefix: 'Not A Schema'}": {"cluster", "schema"},
	} {
		_, _, err := tw(t, nil, "doctor", "-c", file(t, "c.yaml", text))
		if err == nil || exitCode(err) != 2 {
			t.Errorf("%s: %v", text, err)
			continue
		}
		for _, part := range parts {
			if !strings.Contains(err.Error(), part) || strings.Contains(err.Error(), "hidden") {
				t.Errorf("%s: %v, want %q in it", text, err, part)
			}
		}
	}
}

// Shows C18.
func TestDoctorLooksAtWhatTheNodesShare(t *testing.T) {
	t.Parallel()
	pg := testenv.Postgres(t)
	out, _, err := tw(t, env{"TIDEWIRE_CLUSTER": pg}, "doctor", "-c", file(t, "c.yaml", openYAML))
	if err != nil || !strings.Contains(out, "engine is usable: the schema tidewire_durable") || !strings.Contains(out, "set cluster.address if there are other machines") {
		t.Errorf("%v\n%s", err, out)
	}
	conn, err := pgx.Connect(t.Context(), pg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close(context.Background()) }()
	var schemas int
	if err := conn.QueryRow(t.Context(), "SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'tidewire%'").Scan(&schemas); err != nil || schemas > 0 {
		t.Errorf("doctor has left %d schemas, %v", schemas, err)
	}
	for role, want := range map[string]string{"reader LOGIN": "may not create or use the schema", "crowd LOGIN CONNECTION LIMIT 0": "close unused connections"} {
		if _, err := conn.Exec(t.Context(), "CREATE ROLE "+role); err != nil && !strings.Contains(err.Error(), "exists") {
			t.Fatal(err)
		}
		name, _, _ := strings.Cut(role, " ")
		out, _, err = tw(t, env{"TIDEWIRE_CLUSTER": strings.Replace(pg, "postgres@", name+"@", 1)}, "doctor", "-c", file(t, "c.yaml", openYAML))
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("%v\n%s", err, out)
		}
	}
}

// Shows C18.
func TestDoctorLooksAtTheSharedRedis(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"engine is usable: the keys that begin with tidewire": nil,
		"CONFIG SET maxmemory-policy noeviction":              {"--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru"},
		"WRONGPASS":                                           {"--requirepass", "secret"},
	} {
		server := "redis://:hidden@" + testenv.Redis(t, args...).Addr
		if args == nil {
			server = strings.Replace(server, ":hidden@", "", 1)
		}
		out, _, err := tw(t, env{"TIDEWIRE_CLUSTER": server}, "doctor", "-c", file(t, "c.yaml", openYAML))
		if (err == nil) != (args == nil) || !strings.Contains(out, want) || strings.Contains(out, "hidden") {
			t.Errorf("want %q: %v\n%s", want, err, out)
		}
	}
}

// Nodes reach each other over TLS if clients reach them so.
// Shows C18.
func TestDoctorTriesTheCertificateOfANode(t *testing.T) {
	t.Parallel()
	cert, key := certificate(t)
	out, _, err := tw(t, env{"TIDEWIRE_CLUSTER": "redis://" + testenv.Redis(t).Addr}, "doctor", "-c",
		file(t, "c.yaml", openYAML+fmt.Sprintf("tls: {cert: %s, key: %s}\ncluster: {address: 'https://node.test:8443'}\n", cert, key)))
	if err != nil || !strings.Contains(out, "do not trust https://node.test:8443: x509") || !strings.Contains(out, "SSL_CERT_FILE") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestDoctorSaysWhenTheFallbackNeedsStickySessions(t *testing.T) {
	t.Parallel()
	engine := env{"TIDEWIRE_CLUSTER": "redis://" + testenv.Redis(t).Addr}
	for config, want := range map[string]bool{
		"cluster: {address: 'http://127.0.0.1:8080'}\n":                       true,
		"cluster: {address: 'http://127.0.0.1:8080'}\nhttp_fallback: false\n": false,
		"cluster: {address: 'http://node.test:8080'}\n":                       false,
	} {
		out, _, err := tw(t, engine, "doctor", "-c", file(t, "c.yaml", openYAML+config))
		if got := strings.Contains(out, "need sticky sessions"); err != nil || got != want {
			t.Errorf("with %q: mentions sticky sessions = %v, want %v; error %v\n%s", config, got, want, err, out)
		}
	}
}

// What the servers lack is named, with what to do about it, by doctor and at the start.
// Shows C18 and S40.
func TestUnfitNATSIsNamed(t *testing.T) {
	t.Parallel()
	ok, user := testenv.JetStream(t), testenv.JetStream(t, "--user", "app", "--pass", "secret")
	for want, at := range map[string]string{
		"engine is usable: the stream tidewire": ok.Addr,
		"--jetstream":                           testenv.JetStreamFrom(t).Addr,
		"use NATS 2.11 or newer":                testenv.NATS(t, "--jetstream", "--store_dir", "data").Addr,
		"(?i)authorization violation":           "app:hidden@" + user.Addr,
		"start the server":                      "127.0.0.1:" + testenv.FreePort(t),
	} {
		e := env{"TIDEWIRE_CLUSTER": "nats://" + at}
		conf := file(t, "c.yaml", openYAML)
		out, _, err := tw(t, e, "doctor", "-c", conf)
		if (err == nil) != (at == ok.Addr) || !regexp.MustCompile(want).MatchString(out) || strings.Contains(out, "hidden") {
			t.Errorf("want %q: %v\n%s", want, err, out)
		}
		if err == nil || want == "start the server" { // it would be waited for
			continue
		}
		_, _, err = tw(t, e, "serve", "-c", conf)
		if exitCode(err) != 2 || !regexp.MustCompile(want).MatchString(err.Error()) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("serve: want %q: %v", want, err)
		}
	}
}

// Two clusters with different prefixes on one engine see nothing of each other, though they have
// the same channels and the same people.
// Shows C18 and S40.
func TestClustersOnOneEngineAreApart(t *testing.T) {
	t.Parallel()
	for name, engine := range map[string]string{
		"PostgreSQL": testenv.Postgres(t),
		"Redis":      "redis://" + testenv.Redis(t).Addr,
		"NATS":       "nats://" + testenv.JetStream(t).Addr,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var people []*apart
			for _, prefix := range []string{"blue", "blue", "green"} {
				people = append(people, join(t, engine, prefix))
			}
			for i, n := range []int{2, 2, 1} {
				p := people[i]
				testenv.Eventually(t, "the cluster has its nodes", func() bool { return strings.Count(p.call("GET", "/v1/cluster"), `"since"`) == n })
				testenv.Eventually(t, "the roster has its sessions", func() bool {
					var roster struct{ Members []struct{ Sessions []string } }
					return json.Unmarshal([]byte(p.call("GET", "/v1/channels/room.1/presence")), &roster) == nil && len(roster.Members) == 1 && len(roster.Members[0].Sessions) == n
				})
			}
			for i, p := range people {
				if _, err := p.client.Publish(t.Context(), "room.1", i, client.PublishOptions{}); err != nil {
					t.Fatal(err)
				}
			}
			for i, want := range [][]string{{"0", "1"}, {"0", "1"}, {"2"}} {
				for _, w := range want {
					if m := <-people[i].got; m != w {
						t.Errorf("client %d got %s, want %s", i, m, w)
					}
				}
			}
			people[0].call("POST", "/v1/actors/ann/unsubscribe?channel=room.1")
			<-people[1].ended
			people[2].call("POST", "/v1/channels/room.1/messages")
			if m := <-people[2].got; m != "3" {
				t.Errorf("got %s after an order of the other cluster", m)
			}
		})
	}
}

const backendKey = "backend-key-0123456789"

// apart is ann, on a node of a cluster.
type apart struct {
	t      *testing.T
	url    string
	client *client.Client
	got    chan string   // messages of room.1
	ended  chan struct{} // has an element when the subscription was withdrawn
}

func join(t *testing.T, engine, prefix string) *apart {
	t.Helper()
	s := serve(t, fmt.Sprintf("auth: {jwt: {secret: %s}}\nbackend_keys: [{name: b, key: %s}]\n"+
		"channels: [{pattern: '**', guard: public, write: true, presence: true, history: {size: 10}}]\ncluster: {engine: '%s', prefix: %s}", jwtSecret, backendKey, engine, prefix), nil)
	a := &apart{t, s.url, connect(t, s.url, token(t, "ann", nil)), make(chan string, 100), make(chan struct{}, 100)}
	live := make(chan struct{})
	once := sync.OnceFunc(func() { close(live) })
	if _, err := a.client.Subscribe("room.1", client.SubscribeOptions{
		Presence:     &client.Presence{},
		OnSubscribed: func(client.Subscribed) { once() },
		OnMessage:    func(m client.Message) { a.got <- string(m.Data) },
		OnRefused:    func(*wire.Error) { a.ended <- struct{}{} },
	}); err != nil {
		t.Fatal(err)
	}
	<-live
	return a
}

// call asks the node as the application does. Messages are the number 3.
func (a *apart) call(method, path string) string {
	a.t.Helper()
	r, err := http.NewRequestWithContext(a.t.Context(), method, a.url+path, strings.NewReader(`{"data":3}`))
	if err != nil {
		a.t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+backendKey)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		a.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		a.t.Fatalf("%s %s: %s %s %v", method, path, resp.Status, body, err)
	}
	return string(body)
}
