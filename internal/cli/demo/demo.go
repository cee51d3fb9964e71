// Package demo is the program behind `tidewire demo`. It serves three pages from its own node.
//
// The first shows two users of one project, in which one rule governs a board, a chat, a note and a
// streamed reply. Begin with project.go, which declares all that, and web/project, which is the
// page. The second is a shared room with live cursors, and the third shows tabs on one connection.
//
// Each page fetches and renews its tokens by itself, as the page of an
// application would. The key that signs tokens, the histories of the rooms and the board are in a
// folder for temporary files. So pages survive a restart of the server.
package demo

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/stream"
)

// dist is built from web by `make web`.
//
//go:embed all:dist
var dist embed.FS

// The token of a page expires soon, so that the demo shows its renewal.
const tokenLife = 2 * time.Minute

// Options configures the demo.
type Options struct {
	// Addr is the address to listen on. Empty means localhost:8080, or the next free port.
	Addr string
	// Dir is the folder for the signing key and the board. Empty means [DefaultDir].
	Dir string
	// Streams keeps the histories of the rooms. Nil means that they are kept in memory.
	Streams stream.Store
	// Name and Cluster make the demo one of several nodes, which share Dir too. The page of many
	// tabs is then missing: it is about one server.
	Name    string
	Cluster stream.Store // what the nodes have in common
	// Stdout receives the address and some commands to try. Nil discards them.
	Stdout io.Writer
	// Logger receives diagnostics. Nil means [slog.Default].
	Logger *slog.Logger
	// Ready is called with the address when the demo serves.
	Ready func(url string)
}

// welcome is printed when the demo serves, with the address, the API key and the database's file.
const welcome = `Tidewire demo on %[1]s

Open that address. Then change the database, and watch the page follow:

  sqlite3 %[3]s "UPDATE tasks SET lane = 'done'"

The API key is %[2]s. Stop with Ctrl-C.

`

// Run serves the demo until ctx ends.
func Run(ctx context.Context, o Options) error {
	if o.Stdout == nil {
		o.Stdout = io.Discard
	}
	if o.Dir == "" {
		o.Dir = DefaultDir()
	}
	secret, err := signingKey(o.Dir)
	if err != nil {
		return err
	}
	key := "demo-" + hex.EncodeToString(secret[:8])
	cards, file, err := openBoard(ctx, o.Dir, o.Logger)
	if err != nil {
		return err
	}
	defer func() { _ = cards.Close() }()
	outside, err := sqlite.OpenDatabase(file, sqlite.DatabaseOptions{Logger: o.Logger})
	if err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	defer func() { _ = outside.Close() }()
	node, err := newNode(secret, key, cards, o)
	if err != nil {
		return err
	}
	l, err := Listen(o.Addr)
	if err != nil {
		return fmt.Errorf("demo: listen: %w", err)
	}
	url := "http://" + l.Addr().String()
	app := &backend{db: outside, node: node, secret: secret, replies: newReplies(ctx, url, key)}
	defer app.replies.close()
	handler, err := newHandler(node, app, o.Cluster == nil)
	if err != nil {
		return err
	}
	srv := &http.Server{Handler: handler, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 32 << 10}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(l) }()

	fmt.Fprintf(o.Stdout, welcome, url, key, file)
	if o.Ready != nil {
		o.Ready(url)
	}
	return run(ctx, node, srv, served)
}

// run runs the node until ctx ends or the HTTP server fails, and then stops both. served receives
// the result of the server.
func run(ctx context.Context, node *tidewire.Node, srv *http.Server, served <-chan error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tide := make(chan struct{})
	go func() {
		defer close(tide)
		runTide(ctx, node)
	}()
	failed := make(chan error, 1)
	go func() {
		if err := <-served; !errors.Is(err, http.ErrServerClosed) {
			failed <- fmt.Errorf("demo: %w", err)
			cancel()
		}
	}()
	err := node.Run(ctx)
	cancel()
	<-tide
	stop, done := context.WithTimeout(context.Background(), 2*time.Second)
	defer done()
	if serr := srv.Shutdown(stop); serr != nil {
		_ = srv.Close()
	}
	select {
	case ferr := <-failed:
		return ferr
	default:
		return err
	}
}

// Listen listens on an address, or on the first free port from 8080 if it is empty.
func Listen(addr string) (net.Listener, error) {
	if addr != "" {
		return net.Listen("tcp", addr)
	}
	var err error
	for port := 8080; port < 8100; port++ {
		var l net.Listener
		if l, err = net.Listen("tcp", fmt.Sprintf("localhost:%d", port)); err == nil {
			return l, nil
		}
	}
	return nil, err
}

func newNode(secret []byte, key string, cards *sqlite.Database, o Options) (*tidewire.Node, error) {
	jwt, err := auth.NewJWT(auth.JWTOptions{Secret: secret})
	if err != nil {
		return nil, fmt.Errorf("demo: %w", err)
	}
	var cluster *tidewire.Cluster
	if o.Cluster != nil {
		cluster = &tidewire.Cluster{Store: o.Cluster}
	}
	node, err := tidewire.New(tidewire.Options{
		Authenticate:   tidewire.AuthenticateWith(jwt),
		Reauthenticate: tidewire.ReauthenticateWith(jwt),
		Backend:        auth.NewAPIKeys(map[string]auth.Identity{key: {Subject: "terminal"}}),
		DrainWindow:    time.Second,
		Build:          buildID(),
		Logger:         o.Logger,
		Streams:        o.Streams,
		Name:           o.Name,
		Cluster:        cluster,
		Database:       cards,
	})
	if err != nil {
		return nil, err
	}
	if err := declareProject(node); err != nil {
		return nil, err
	}
	if err := declareBoard(node); err != nil {
		return nil, err
	}
	if err := declareTide(node); err != nil {
		return nil, err
	}
	// Each page measures its latency on its own channel, which needs no history.
	if err := node.Channel("demo.echo-*", tidewire.ChannelOptions{Guard: tidewire.Public, Write: true}); err != nil {
		return nil, err
	}
	return node, node.Channel("demo.{room}", tidewire.ChannelOptions{
		Guard: tidewire.Public, Write: true, Presence: true,
		History: &tidewire.History{Size: 200, TTL: 7 * 24 * time.Hour},
	})
}

// buildID identifies the version of the page. It changes when the page does.
func buildID() string {
	h := sha256.New()
	_ = fs.WalkDir(dist, "dist", func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			b, _ := dist.ReadFile(path)
			_, _ = h.Write(b)
		}
		return nil
	})
	return hex.EncodeToString(h.Sum(nil)[:6])
}

func newHandler(node *tidewire.Node, app *backend, alone bool) (http.Handler, error) {
	files, err := fs.Sub(dist, "dist")
	if err != nil {
		return nil, fmt.Errorf("demo: %w", err)
	}
	mux := http.NewServeMux()
	mux.Handle("/v1/", node)
	mux.Handle("/ws", node)
	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		mux.Handle(path, node)
	}
	mux.Handle("/demo/project/", app.handler())
	for _, device := range []string{"/demo/ann", "/demo/bob"} { // See web/project/user.ts.
		mux.Handle(device+"/v1/", http.StripPrefix(device, node))
	}
	mux.HandleFunc("/demo/session", func(w http.ResponseWriter, r *http.Request) { serveSession(w, r, app.secret) })
	mux.HandleFunc("/demo/tide", func(w http.ResponseWriter, _ *http.Request) { serveTide(w, node) })
	if !alone {
		mux.HandleFunc("/tabs.html", func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "This page is about one server: run `tidewire demo` without --cluster.", http.StatusNotFound)
		})
	}
	pages := http.FileServerFS(files)
	tag := `"` + buildID() + `"`
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-cache")
		w.Header().Set("ETag", tag)
		w.Header().Set("Content-Security-Policy", "default-src 'self'; connect-src 'self' ws: wss:; style-src 'self'; img-src 'self' data:")
		if r.URL.Path == "/" { // Another origin must not get its buttons pressed in a frame.
			w.Header().Set("X-Frame-Options", "DENY")
		}
		w.Header().Set("X-Content-Type-Options", "nosniff")
		pages.ServeHTTP(w, r)
	})
	return mux, nil
}

// A browser makes its secret once and keeps it.
const minSecret, maxSecret = 16, 64 // bytes

// serveSession gives a guest a token and tells the page its build. The guest's id follows from the
// secret of the browser, and not the other way. So nobody can be a guest whose id the roster shows.
func serveSession(w http.ResponseWriter, r *http.Request, secret []byte) {
	own := r.URL.Query().Get("secret")
	if len(own) < minSecret || len(own) > maxSecret {
		http.Error(w, fmt.Sprintf("secret must have %d to %d bytes", minSecret, maxSecret), http.StatusBadRequest)
		return
	}
	sum := sha256.Sum256([]byte("guest " + own))
	guest := "guest-" + hex.EncodeToString(sum[:8])
	token, err := guestToken(secret, guest, tokenLife)
	if err != nil {
		http.Error(w, "no token", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(map[string]any{"guest": guest, "token": token, "expiresInMs": tokenLife.Milliseconds(), "build": buildID()})
}

func guestToken(secret []byte, guest string, life time.Duration) (string, error) {
	return auth.Sign(secret, auth.Identity{Subject: guest, ExpiresAt: time.Now().Add(life)})
}

// DefaultDir is the folder for temporary files of this user's demo.
func DefaultDir() string {
	return filepath.Join(os.TempDir(), fmt.Sprintf("tidewire-demo-%d", os.Getuid()))
}

// signingKey reads the key that signs tokens, or creates it.
func signingKey(dir string) ([]byte, error) {
	if err := MakeFolder(dir); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "key")
	if b, err := os.ReadFile(path); err == nil && len(b) == 32 {
		return b, nil
	}
	b := make([]byte, 32)
	_, _ = rand.Read(b)
	if err := os.WriteFile(path, b, 0o600); err != nil {
		return nil, fmt.Errorf("demo: %w", err)
	}
	return b, nil
}
