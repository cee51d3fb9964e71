// Package pagescript serves the script that makes a server-rendered page live. Its source is
// js/src/page, and `make web` builds it.
package pagescript

import (
	_ "embed"
	"net/http"
)

// Path has the script for adapters without a copy. They serve it on the application's origin.
const Path = "/v1/page.js"

//go:embed dist/page.js
var script []byte

// Serve needs no credential, since the script has no secret.
func Serve(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/javascript; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	_, _ = w.Write(script) // The adapter tries again.
}
