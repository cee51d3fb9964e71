// Package console has what a server gives to people and to their browsers: the browser client as
// one module, the start page of `tidewire dev`, and the programs to copy from it.
//
// It knows nothing of the server. Whatever its pages do, they do through the server's interfaces.
package console

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
)

// dist is built from web by `make web`.
//
//go:embed dist
var dist embed.FS

//go:embed snippets
var snippets embed.FS

// ClientPath is where a server serves its client. The client finds the server's socket beside it.
const ClientPath = "/tidewire.js"

// ServeClient serves the browser client as an ES module, to the pages of every origin. It has no
// secret. With the query part=fallback it serves the HTTP transports, which the client loads where
// WebSocket fails.
func ServeClient(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "the client can only be read", http.StatusMethodNotAllowed)
		return
	}
	m := module()
	if r.URL.Query().Get("part") == "fallback" {
		m = fallbackModule()
	}
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", "*")
	h.Set("Cross-Origin-Resource-Policy", "cross-origin")
	h.Set("Content-Type", "text/javascript; charset=utf-8")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-cache") // it is asked for again, and sent again when it has changed
	h.Set("Vary", "Accept-Encoding")
	text, tag := m.plain, m.tag
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
		text, tag = m.gzipped, tag+"-gzip"
	}
	h.Set("ETag", `"`+tag+`"`)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(text))
}

type client struct {
	plain, gzipped []byte
	tag            string
}

var (
	module         = sync.OnceValue(func() client { return readModule(ClientPath) })
	fallbackModule = sync.OnceValue(func() client { return readModule("/fallback.js") })
)

func readModule(path string) client {
	plain, err := dist.ReadFile("dist" + path)
	if err != nil {
		panic(err) // it is embedded
	}
	var b bytes.Buffer
	z, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // the level exists
	_, _ = z.Write(plain)                                 // a buffer takes everything
	_ = z.Close()
	sum := sha256.Sum256(plain)
	return client{plain: plain, gzipped: b.Bytes(), tag: hex.EncodeToString(sum[:8])}
}

// policy lets a page use what its own server has, and nobody put the page into a frame.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self' ws: wss:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Pages returns the handler of the start page and its files.
func Pages() http.Handler {
	files, err := fs.Sub(dist, "dist")
	if err != nil {
		panic(err) // it is embedded
	}
	pages := http.FileServerFS(files)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Cache-Control", "no-cache")
		h.Set("Content-Security-Policy", policy)
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Referrer-Policy", "no-referrer") // the address may have a key
		h.Set("X-Content-Type-Options", "nosniff")
		pages.ServeHTTP(w, r)
	})
}

// Snippet is a small program that publishes to the channel hello.
type Snippet struct {
	Name string `json:"name"`
	File string `json:"file"`
	Text string `json:"text"`
}

// The names of the snippets, in their order on the page.
var order = []Snippet{
	{Name: "Web page", File: "hello.html"},
	{Name: "React", File: "Hello.jsx"},
	{Name: "Python", File: "hello.py"},
	{Name: "PHP", File: "hello.php"},
	{Name: "Go", File: "hello.go"},
	{Name: "curl", File: "hello.sh"},
}

// What stands in the files for the address of a server and for its key.
const anyAddress, anyKey = "http://localhost:8080", "DEVELOPMENT_KEY"

// Snippets returns the snippets for a server. address has no path.
func Snippets(address, key string) []Snippet {
	fill := strings.NewReplacer(anyAddress, address, anyKey, key)
	var filled []Snippet
	for _, s := range order {
		text, err := snippets.ReadFile("snippets/" + s.File)
		if err != nil {
			panic(err) // it is embedded
		}
		s.Text = fill.Replace(string(text))
		filled = append(filled, s)
	}
	return filled
}
