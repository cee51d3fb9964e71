package hub

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/flate"
)

// This is permessage-deflate (RFC 7692) without context takeover on either side. So no connection
// keeps a compressor or a window, and all connections share a publication that was compressed once.
// Compressors come from a pool.

// deflateMin is the payload below which compressing costs more than it saves.
const deflateMin = 256

// deflateAnswer accepts an offer of compression.
const deflateAnswer = "permessage-deflate; server_no_context_takeover; client_no_context_takeover"

// offersDeflate reports whether a client offers compression in a way that we can accept. Other
// offers are declined, malformed ones too: RFC 7692, 5.1.
func offersDeflate(h http.Header) bool {
	for _, line := range h.Values("Sec-WebSocket-Extensions") {
		for offer := range strings.SplitSeq(line, ",") {
			if acceptable(offer) {
				return true
			}
		}
	}
	return false
}

func acceptable(offer string) bool {
	parts := strings.Split(offer, ";")
	if strings.TrimSpace(parts[0]) != "permessage-deflate" {
		return false
	}
	var seen []string
	for _, part := range parts[1:] {
		name, value, valued := strings.Cut(strings.TrimSpace(part), "=")
		if slices.Contains(seen, name) {
			return false
		}
		seen = append(seen, name)
		switch name {
		case "server_no_context_takeover", "client_no_context_takeover":
			if valued {
				return false
			}
		case "client_max_window_bits":
			if valued && !slices.Contains(windowBits, strings.Trim(value, `"`)) {
				return false
			}
		default: // unknown, or server_max_window_bits: the compressor's window has one size
			return false
		}
	}
	return true
}

var windowBits = []string{"8", "9", "10", "11", "12", "13", "14", "15"}

type deflater struct {
	w   *flate.Writer
	out bytes.Buffer
}

var deflaters = sync.Pool{New: func() any {
	w, err := flate.NewWriter(io.Discard, flate.BestSpeed)
	if err != nil {
		panic(err) // the level is valid
	}
	return &deflater{w: w}
}}

// deflated returns the compressed form of a text frame, or the frame itself if that is no smaller.
func deflated(f *frame) *frame {
	h, _ := parseHeader(f.data)
	if h.length < deflateMin {
		return f
	}
	d := deflaters.Get().(*deflater)
	defer deflaters.Put(d)
	d.out.Reset()
	d.w.Reset(&d.out)
	_, err := d.w.Write(f.data[h.size:])
	if err == nil {
		err = d.w.Flush()
	}
	// A flush ends with an empty block whose last four bytes are left out: RFC 7692, 7.2.1.
	out, ok := bytes.CutSuffix(d.out.Bytes(), emptyBlock[1:])
	if err != nil || !ok || len(out) >= int(h.length) {
		return f
	}
	g := *f
	g.data = appendFrame(make([]byte, 0, len(out)+messageRoom), h.op, out)
	g.data[0] |= deflateBit << 4
	return &g
}

// deflateBit is RSV1 among the reserved bits: it says that a message is compressed.
const deflateBit = 4

// emptyBlock is a stored block of no bytes; the first three bits say so.
var emptyBlock = []byte{0, 0, 0, 0xff, 0xff}

// tail follows compressed data, so that it ends like a whole stream.
var tail = []byte{0, 0, 0xff, 0xff, 1, 0, 0, 0xff, 0xff}

type inflater struct {
	r   io.ReadCloser
	out bytes.Buffer
}

var inflaters = sync.Pool{New: func() any { return &inflater{r: flate.NewReader(bytes.NewReader(nil))} }}

// inflate calls use with the expanded payload, which is valid until it returns. It never expands to
// more than limit bytes.
func inflate(payload []byte, limit int, use func([]byte)) *Reason {
	d := inflaters.Get().(*inflater)
	defer inflaters.Put(d)
	d.out.Reset()
	src := io.MultiReader(bytes.NewReader(payload), bytes.NewReader(tail))
	if err := d.r.(flate.Resetter).Reset(src, nil); err != nil {
		return &Reason{Code: 1007, Text: "bad compressed data"}
	}
	n, err := d.out.ReadFrom(io.LimitReader(d.r, int64(limit)+1))
	switch {
	case err != nil:
		return &Reason{Code: 1007, Text: "bad compressed data"}
	case n > int64(limit):
		return tooBig
	}
	use(d.out.Bytes())
	return nil
}
