// Package testserver is behind startTestServer of the npm package. It serves an application's
// configuration on a disposable database, with the rules of `tidewire serve`.
//
// It reads a request from each line of its input, and writes one line for each, with a "result" or
// an "error". When the input ends, as it does when the test process dies, it stops and removes the
// database.
package testserver

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/tidewire/tidewire/internal/cli/testdb"
	"github.com/tidewire/tidewire/internal/db/dburl"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/doctor/checks"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/server/configfile"
	"github.com/tidewire/tidewire/storage/postgres"
)

// testRequest is one of these, by its Op:
//
//   - create loads the configuration and creates the database. It comes first.
//   - sql runs SQL with Params.
//   - start serves, once the tables are there.
//   - document opens the document Name with Token.
type testRequest struct {
	Op       string `json:"op"`
	Postgres string `json:"postgres"`
	MySQL    string `json:"mysql"`
	AppURL   string `json:"appUrl"`
	SQL      string `json:"sql"`
	Params   []any  `json:"params"`
	Name     string `json:"name"`
	Token    string `json:"token"`
}

// removeTimeout bounds the removal of a test database.
const removeTimeout = time.Minute

// testServer is the state of [Run].
type testServer struct {
	log    io.Writer
	source *configfile.Loader
	cfg    config.Config
	db     testdb.Database // nil before create
	url    string          // empty before start

	running sync.WaitGroup
	closers []func() // in the order of opening
}

// Run answers requests until the input or ctx ends.
func Run(ctx context.Context, source *configfile.Loader, in io.Reader, out, log io.Writer) (err error) {
	// The test process may end first. Then writing fails, and the database is still removed.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	source.MayBeUnset = func(string, bool) bool { return true }
	t := &testServer{log: log, source: source}
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		err = errors.Join(err, t.close())
	}()
	requests := make(chan testRequest)
	go func() { // Nothing waits for it, because a read of the input cannot be interrupted.
		defer cancel()
		readTestRequests(ctx, in, requests)
	}()
	responses := json.NewEncoder(out)
	for {
		select {
		case <-ctx.Done():
			return nil
		case request := <-requests:
			result, err := t.answer(ctx, request)
			response := map[string]any{"result": result}
			if err != nil {
				response = map[string]any{"error": err.Error()}
			}
			if err := responses.Encode(response); err != nil {
				return err
			}
		}
	}
}

func readTestRequests(ctx context.Context, input io.Reader, requests chan<- testRequest) {
	decoder := json.NewDecoder(input)
	decoder.UseNumber()
	for {
		var request testRequest
		if decoder.Decode(&request) != nil {
			return
		}
		select {
		case requests <- request:
		case <-ctx.Done():
			return
		}
	}
}

func (t *testServer) answer(ctx context.Context, r testRequest) (any, error) {
	switch {
	case r.Op == "create" && t.db == nil:
		return t.create(ctx, r)
	case r.Op == "sql" && t.db != nil:
		return t.db.Run(ctx, r.SQL, r.Params)
	case r.Op == "start" && t.db != nil && t.url == "":
		return t.start(ctx)
	case r.Op == "document" && t.url != "":
		return openDocument(ctx, t.url, r.Name, r.Token)
	}
	return nil, fmt.Errorf("unexpected request %q; use the binary and the npm package of the same version", r.Op)
}

// create returns the URL of the new database. The configured one is never opened.
func (t *testServer) create(ctx context.Context, r testRequest) (string, error) {
	declared, file, err := t.source.Load()
	if err != nil {
		return "", err
	}
	if file == configfile.None {
		return "", errors.New("there is no tidewire.yaml in the working directory; name the file with the option config")
	}
	configured := string(declared.Database)
	if r.Postgres == "" && dburl.IsPostgres(configured) && configured != config.PlaceholderURL {
		return "", fmt.Errorf("%s uses PostgreSQL; set the option postgres to the URL of a server on which tests may create databases", file)
	}
	if r.MySQL == "" && dburl.IsMySQL(configured) {
		return "", fmt.Errorf("%s uses MySQL; set the option mysql to the URL of a server on which tests may create databases", file)
	}
	db, err := newTestDatabase(ctx, r)
	if err != nil {
		return "", err
	}
	t.db = db
	t.source.Database = db.URL()
	t.cfg, err = t.source.DecodeAgain(file)
	if err != nil {
		return "", err
	}
	if t.cfg.App.URL != "" && r.AppURL == "" {
		r.AppURL, err = t.absentBackend()
	}
	isolate(&t.cfg, r.AppURL)
	return db.URL(), err
}

func newTestDatabase(ctx context.Context, r testRequest) (testdb.Database, error) {
	switch {
	case r.Postgres != "" && r.MySQL != "":
		return nil, errors.New("the options postgres and mysql exclude each other")
	case r.Postgres != "":
		return testdb.NewPostgres(ctx, r.Postgres)
	case r.MySQL != "":
		return testdb.NewMySQL(ctx, r.MySQL)
	}
	return testdb.NewSQLite()
}

// isolate replaces every setting by which a server would reach a deployment, or be reached by it.
func isolate(cfg *config.Config, appURL string) {
	defaults := config.Defaults()
	cfg.TLS = config.TLS{}
	cfg.AllowedOrigins = []string{"http://localhost:*", "http://127.0.0.1:*"} // of jsdom, for example
	cfg.HTTPFallback = true                                                   // Assertions use HTTP streaming.
	cfg.Auth = config.Auth{Anonymous: cfg.Auth.Anonymous, TenantClaim: cfg.Auth.TenantClaim, OptionalClaims: cfg.Auth.OptionalClaims}
	cfg.BackendKeys = []config.Key{{Name: "test", Key: config.Secret(rand.Text()), Role: "admin"}}
	cfg.App.URL = appURL
	cfg.App.Ask = nil
	cfg.Cluster = defaults.Cluster
	cfg.Streams.Channels = "memory"
	cfg.Streams.Objects = "memory"
	cfg.Postgres.ReplicationURL = ""
	cfg.Postgres.Slot = ""
	cfg.Timing.DrainWindow = 0
}

// absentBackend returns the URL of a backend that fails every request.
func (t *testServer) absentBackend() (string, error) {
	return t.listen(&http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "this test server has no appUrl", http.StatusServiceUnavailable)
	})})
}

func (t *testServer) listen(s *http.Server) (url string, err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	go func() { _ = s.Serve(listener) }() // It ends with Close.
	t.closers = append(t.closers, func() { _ = s.Close() })
	return "http://" + listener.Addr().String(), nil
}

// testFacts is the result of start.
type testFacts struct {
	URL       string                  `json:"url"`
	Key       string                  `json:"key"`
	Secret    string                  `json:"secret"` // begins the tokens of actors
	Mutations map[string]testMutation `json:"mutations"`
}

func (t *testServer) start(ctx context.Context) (*testFacts, error) {
	if _, err := checks.VerdictOnFile(ctx, t.cfg); err != nil {
		return nil, t.source.Locate(err)
	}
	logger := server.NewLogger(config.Log{Level: "warn"}, &slog.LevelVar{}, t.log)
	kept, err := server.OpenStreams(t.cfg, logger)
	if err != nil {
		return nil, err
	}
	db, err := t.openDatabase(ctx, logger)
	if err != nil {
		return nil, err
	}
	secret := rand.Text()
	s, err := server.NewForTests(ctx, t.cfg, secret, kept, db, logger)
	if err == nil {
		err = checks.VerdictOnDatabase(ctx, s.Staged())
	}
	if err != nil {
		return nil, t.source.Locate(err)
	}
	starting, failed := context.WithCancelCause(ctx)
	t.running.Go(func() { failed(s.Node.Run(ctx)) })
	if server.AwaitReady(starting, s.Ready) != nil {
		return nil, context.Cause(starting)
	}
	t.url, err = t.listen(server.NewHTTPServer(t.cfg, s.Node, logger))
	mutations := describeMutations(ctx, t.cfg, server.Drafts(s.Node, t.cfg), db.Engine())
	var monitor checks.Monitor
	monitor.Check(ctx, s, t.cfg, checks.LogTo(logger))
	t.running.Go(func() {
		<-ctx.Done()
		monitor.Stop()
	})
	return &testFacts{URL: t.url, Key: string(t.cfg.BackendKeys[0].Key), Secret: secret, Mutations: mutations}, err
}

// openDatabase polls a PostgreSQL that cannot replicate, as that of a CI service usually cannot.
func (t *testServer) openDatabase(ctx context.Context, logger *slog.Logger) (feed.Database, error) {
	if dburl.IsPostgres(t.db.URL()) {
		db, closeDB, err := server.InspectDatabase(ctx, t.cfg, logger)
		if err != nil {
			return nil, err
		}
		pg := db.(*postgres.Database)
		if obstacles, _ := pg.CheckReplication(ctx); len(obstacles) > 0 {
			t.closers = append(t.closers, closeDB)
			return pg.Polling(), nil
		}
		closeDB()
	}
	db, closeDB, err := server.OpenDatabase(ctx, t.cfg, logger)
	if err == nil {
		t.closers = append(t.closers, closeDB)
	}
	return db, err
}

// close waits for the node, whose context has ended, and removes the database.
func (t *testServer) close() error {
	t.running.Wait()
	for i := len(t.closers) - 1; i >= 0; i-- {
		t.closers[i]()
	}
	if t.db == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), removeTimeout)
	defer cancel()
	return t.db.Remove(ctx)
}
