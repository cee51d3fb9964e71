// Package adminui serves the operator console. Its files are static and hold no secrets: the page
// gets everything from the admin API.
package adminui

import (
	"embed"
	"io/fs"
	"net/http"
	"strings"

	"github.com/klauspost/compress/gzhttp"
)

// dist is built from web by `make web`.
//
//go:embed dist
var dist embed.FS

const (
	root   = "/console"
	policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)

// Handles reports whether a request is for the console.
func Handles(r *http.Request) bool { return strings.HasPrefix(r.URL.Path+"/", root+"/") }

// Serve serves a request that [Handles] accepts.
func Serve(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	if r.URL.Path == root {
		h.Set("Location", "."+root+"/") // relative, for proxies that add a prefix
		w.WriteHeader(http.StatusFound)
		return
	}
	h.Set("Cache-Control", "no-cache")
	h.Set("Content-Security-Policy", policy)
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	files, _ := fs.Sub(dist, "dist") // the name is valid
	gzhttp.GzipHandler(http.StripPrefix(root, http.FileServerFS(files)))(w, r)
}
