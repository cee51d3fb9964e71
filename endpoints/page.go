package endpoints

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"html"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

const scriptPath = "/_tidewire.js"

var (
	headStart = regexp.MustCompile(`(?i)<head(\s[^>]*)?>`)
	headEnd   = regexp.MustCompile(`(?i)</head>`)
	// nonces find the nonce for scripts in a policy, the more specific directive first.
	nonces = []*regexp.Regexp{
		regexp.MustCompile(`script-src[^;,]*?'nonce-([\w+/=-]+)'`),
		regexp.MustCompile(`default-src[^;,]*?'nonce-([\w+/=-]+)'`),
	}
)

// page is a whole HTML document, in any character encoding that is based on ASCII.
type page struct {
	html       []byte
	start, end int // of the content of its head
	nonce      string
	isGzipped  bool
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
	start, end := headStart.FindIndex(p.html), headEnd.FindIndex(p.html)
	if start == nil || end == nil || end[0] < start[1] {
		return nil
	}
	p.start, p.end = start[1], end[0]
	policy := strings.Join(header.Values("Content-Security-Policy"), ",")
	for _, nonce := range nonces {
		if found := nonce.FindStringSubmatch(policy); found != nil {
			p.nonce = ` nonce="` + found[1] + `"`
			break
		}
	}
	return p
}

// withTicket returns the body with the script and a ticket, in its own content encoding.
func (p *page) withTicket(ticket, publicURL string) []byte {
	script := fmt.Appendf(nil, `<script src="%s"%s></script>`, scriptPath, p.nonce)
	meta := fmt.Appendf(nil, `<meta name="tidewire" content="%s" data-url="%s">`, ticket, html.EscapeString(publicURL))
	marked := slices.Concat(p.html[:p.start], script, p.html[p.start:p.end], meta, p.html[p.end:])
	if !p.isGzipped {
		return marked
	}
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	_, _ = z.Write(marked) // A buffer takes everything.
	_ = z.Close()
	return zipped.Bytes()
}
