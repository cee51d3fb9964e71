// Package browser writes the parts of responses whose form browsers prescribe: the headers of
// cross-origin requests, and server-sent events.
package browser

import "net/http"

// CORS says what pages of other origins may do with a route. Each field is a list for a header, and
// may be empty.
type CORS struct {
	// Methods and Headers are what a request may use.
	Methods, Headers string
	// Exposed are the headers of a response that a page may read.
	Exposed string
}

// Allow lets the page that has made a request read the response, and answers the request if it is a
// preflight. The caller has checked the origin against the node's list.
func (c CORS) Allow(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	set := func(name, value string) {
		if value != "" {
			h.Set(name, value)
		}
	}
	h.Add("Vary", "Origin")
	if origin := r.Header.Get("Origin"); origin != "" {
		h.Set("Access-Control-Allow-Origin", origin)
		set("Access-Control-Expose-Headers", c.Exposed)
	}
	if r.Method == http.MethodOptions {
		set("Access-Control-Allow-Methods", c.Methods)
		set("Access-Control-Allow-Headers", c.Headers)
		h.Set("Access-Control-Max-Age", "7200")
		w.WriteHeader(http.StatusNoContent)
	}
}
