package endpoints

import (
	"bytes"
	"compress/gzip"
	_ "embed"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
)

const (
	scriptPath   = "/_tidewire/script"
	maxStrayTags = 10
)

//go:embed page.min.js
var script []byte

var (
	document = regexp.MustCompile(`\A\x{FEFF}?\s*<`)
	// token matches a comment, an element whose text may look like tags, or a tag with its name.
	token = regexp.MustCompile(`(?is)<!--.*?(?:-->|\z)|<script\b.*?(?:</script|\z)|<textarea\b.*?(?:</textarea|\z)|` +
		`<([!a-z][^\s/>]*)(?:=\s*"[^"]*"|=\s*'[^']*'|[^>])*(?:>|\z)`)
	// nonces find the nonce for scripts in a policy, the more specific directive first.
	nonces = []*regexp.Regexp{nonceIn("script-src-elem"), nonceIn("script-src"), nonceIn("default-src")}
)

func nonceIn(directive string) *regexp.Regexp {
	return regexp.MustCompile(`(?i)(?:^|[;,])\s*` + directive + `\s[^;,]*?'nonce-([\w+/=-]+)'`)
}

// isScript reports whether a path is the script's. A proxy or [http.StripPrefix] may have removed
// the root, with or without the slash after it.
func isScript(requested, root string) bool {
	return strings.TrimPrefix(requested, "/") == scriptPath[1:] || root != "" && requested == path.Join("/", root, scriptPath)
}

// serveScript serves the script on the application's origin, so that no page waits for Tidewire.
func serveScript(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/javascript; charset=utf-8")
	w.Header().Set("Cache-Control", "public, max-age=3600")
	_, _ = w.Write(script) // The browser has left.
}

// strippedPrefix returns what has been removed from the beginning of a request's path.
func strippedPrefix(requestURI, remaining string) string {
	sent, err := url.ParseRequestURI(requestURI)
	if err != nil || !strings.HasSuffix(sent.Path, remaining) {
		return ""
	}
	return strings.TrimSuffix(sent.Path, remaining)
}

// page is a whole HTML document, in any character encoding that is based on ASCII.
type page struct {
	html      []byte
	place     int // of the script's tag
	nonce     string
	isGzipped bool
}

// readPage returns nil for a fragment, and for a body that cannot be decoded.
func readPage(body []byte, header http.Header) *page {
	p := &page{html: body, isGzipped: header.Get("Content-Encoding") == "gzip"}
	if p.isGzipped {
		unzipped, err := gzip.NewReader(bytes.NewReader(body))
		if err != nil {
			return nil
		}
		p.html, err = io.ReadAll(io.LimitReader(unzipped, maxHeldBytes+1))
		if err != nil || len(p.html) > maxHeldBytes {
			return nil
		}
	}
	p.place = placeOfScript(p.html)
	if p.place == 0 {
		return nil
	}
	p.nonce = nonceOf(header)
	return p
}

// placeOfScript returns the index after the first run of the tags !doctype, html and head, or 0 for
// a fragment. In <br><!doctype html><!-- <head> --><html><p>, that is the index of <p>.
func placeOfScript(body []byte) (place int) {
	if !document.Match(body) {
		return 0
	}
	for end, strayTags := 0, 0; strayTags <= maxStrayTags; {
		rest := body[end:]
		found := token.FindSubmatchIndex(rest)
		if found == nil {
			break
		}
		end += found[1]
		name := ""
		if found[2] >= 0 {
			name = strings.ToLower(string(rest[found[2]:found[3]]))
		}
		switch {
		case bytes.HasPrefix(rest[found[0]:], []byte("<!--")):
		case name == "head":
			return end
		case name == "!doctype", name == "html":
			place = end
		case place > 0:
			return place
		default:
			strayTags++
		}
	}
	return place
}

// nonceOf returns the attribute for the first nonce that a response's policies have for scripts.
func nonceOf(header http.Header) string {
	for _, name := range []string{"Content-Security-Policy", "Content-Security-Policy-Report-Only"} {
		policy := strings.Join(header.Values(name), ",")
		for _, nonce := range nonces {
			if found := nonce.FindStringSubmatch(policy); found != nil {
				return ` nonce="` + found[1] + `"`
			}
		}
	}
	return ""
}

// withTicket returns the body with the script and a ticket, in its own content encoding.
func (p *page) withTicket(got answer, root, publicURL string) []byte {
	// The root may come from the request. Cleaned and escaped, it cannot name another origin.
	source := url.URL{Path: path.Join("/", root, scriptPath)}
	tag := fmt.Appendf(nil, `<script src="%s"%s></script>`, html.EscapeString(source.EscapedPath()), p.nonce)
	watch := ""
	if got.Watch != "" {
		watch = ` data-watch="` + got.Watch + `"`
	}
	meta := fmt.Appendf(nil, `<meta name="tidewire" content="%s" data-url="%s"%s>`, got.Ticket, html.EscapeString(publicURL), watch)
	marked := slices.Concat(p.html[:p.place], tag, p.html[p.place:], meta)
	if !p.isGzipped {
		return marked
	}
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	_, _ = z.Write(marked) // A buffer takes everything.
	_ = z.Close()
	return zipped.Bytes()
}
