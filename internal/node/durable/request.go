package durable

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// The headers of the protocol. Stream-Closed-By is an extension.
const (
	headerNextOffset    = "Stream-Next-Offset"
	headerUpToDate      = "Stream-Up-To-Date"
	headerClosed        = "Stream-Closed"
	headerClosedBy      = "Stream-Closed-By"
	headerCursor        = "Stream-Cursor"
	headerSeq           = "Stream-Seq"
	headerTTL           = "Stream-Ttl"
	headerExpiresAt     = "Stream-Expires-At"
	headerEncoding      = "Stream-Sse-Data-Encoding"
	headerForkedFrom    = "Stream-Forked-From"
	headerProducerID    = "Producer-Id"
	headerProducerEpoch = "Producer-Epoch"
	headerProducerSeq   = "Producer-Seq"
	headerExpectedSeq   = "Producer-Expected-Seq"
	headerReceivedSeq   = "Producer-Received-Seq"
)

const jsonType = "application/json"

func mediaType(contentType string) string {
	media, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(media))
}

func invalid(format string, args ...any) error {
	return wire.Errorf(wire.CodeDataInvalid, format, args...)
}

// formatOffset writes a position so that the offsets of one stream sort as texts.
func formatOffset(p stream.Position) string { return fmt.Sprintf("%016d_%s", p.Offset, p.Epoch) }

func parseOffset(text string) (stream.Position, error) {
	digits, epoch, _ := strings.Cut(text, "_")
	offset, err := strconv.ParseUint(digits, 10, 63)
	if err != nil || len(digits) != 16 || epoch == "" || len(epoch) > wire.MaxIDBytes {
		return stream.Position{}, wire.Errorf(wire.CodeQueryInvalid, "offset must be -1, now, or the Stream-Next-Offset of a response")
	}
	return stream.Position{Offset: offset, Epoch: epoch}, nil
}

// wholeNumber reads a header that must be a number without a sign or leading zeros.
func wholeNumber(h http.Header, name string, most uint64) (uint64, error) {
	text := h.Get(name)
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n > most || text != strconv.FormatUint(n, 10) {
		return 0, invalid("%s is %.32q, want a whole number up to %d", name, text, most)
	}
	return n, nil
}

func isTrue(h http.Header, name string) bool { return strings.EqualFold(h.Get(name), "true") }

// explainBody returns what a client is told when its body could not be read.
func explainBody(err error, fixSize string) error {
	if exceeded, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return tooLarge(fixSize, "the body has more than %d bytes", exceeded.Limit)
	}
	return wire.Errorf(wire.CodeBodyInvalid, "the body could not be read: %v", err)
}

// readData returns a body as it is stored. For JSON that is its values with commas between them: an
// array is flattened one level, and anything else is one value.
func readData(source *requestBody, contentType string, limit bodyLimit) (data []byte, given bool, err error) {
	if len(contentType) > maxContentTypeBytes {
		return nil, false, invalid("Content-Type has more than %d bytes", maxContentTypeBytes)
	}
	body, err := source.read(limit)
	if err != nil {
		return nil, false, err
	}
	if len(body) == 0 || mediaType(contentType) != jsonType {
		return body, len(body) > 0, nil
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, body); err != nil || !utf8.Valid(body) {
		return nil, false, wire.Errorf(wire.CodeBodyInvalid, "the body is not JSON in UTF-8")
	}
	data = compact.Bytes()
	if data[0] == '[' {
		data = data[1 : len(data)-1]
	}
	return data, true, nil
}

func parseCreation(source *requestBody) (c creation, err error) {
	h := source.r.Header
	c.contentType = cmp.Or(h.Get("Content-Type"), "application/octet-stream")
	c.closed = isTrue(h, headerClosed)
	switch hasTTL, hasExpiry := h[headerTTL] != nil, h[headerExpiresAt] != nil; {
	case hasTTL && hasExpiry:
		return c, invalid("give either Stream-TTL or Stream-Expires-At")
	case hasTTL:
		seconds, err := wholeNumber(h, headerTTL, uint64(maxTTL/time.Second))
		if err != nil || seconds == 0 {
			return c, cmp.Or(err, invalid("Stream-TTL must be at least 1"))
		}
		c.sliding = time.Duration(seconds) * time.Second
	case hasExpiry:
		c.expiresAt, err = time.Parse(time.RFC3339, h.Get(headerExpiresAt))
		if err != nil || !c.expiresAt.After(time.Now()) {
			return c, invalid("Stream-Expires-At must be a future time in RFC 3339")
		}
	}
	c.data, _, err = readData(source, c.contentType, bodyLimit{maxEntryData, fixLargeCreation})
	return c, err
}

func parseAddition(source *requestBody, maxBytes int64) (a addition, err error) {
	h := source.r.Header
	a.contentType = h.Get("Content-Type")
	a.seq = h.Get(headerSeq)
	if len(a.seq) > maxTokenBytes {
		return a, invalid("Stream-Seq has more than %d bytes", maxTokenBytes)
	}
	if isTrue(h, headerClosed) {
		switch h.Get(headerClosedBy) {
		case closedByError.closedBy():
			a.closes = closedByError
		case closedByClient.closedBy():
			a.closes = closedByClient
		default:
			a.closes = closedByWriter
		}
	}
	a.producer, err = parseProducer(h)
	if err != nil {
		return a, err
	}
	data, given, err := readData(source, a.contentType, bodyLimit{maxBytes, fixFullStream})
	switch {
	case err != nil:
		return a, err
	case given && len(data) == 0:
		return a, wire.Errorf(wire.CodeBodyInvalid, "the array has no value to append")
	case !given && a.closes == open:
		return a, wire.Errorf(wire.CodeBodyInvalid, "the body is empty; to close the stream, send Stream-Closed: true")
	case given && a.contentType == "":
		return a, invalid("Content-Type is missing")
	}
	a.data = data
	return a, nil
}

// parseProducer returns nil if there is no producer header.
func parseProducer(h http.Header) (*producer, error) {
	if h[headerProducerID] == nil && h[headerProducerEpoch] == nil && h[headerProducerSeq] == nil {
		return nil, nil
	}
	id := h.Get(headerProducerID)
	if id == "" || len(id) > maxTokenBytes {
		return nil, invalid("Producer-Id must have 1 to %d bytes", maxTokenBytes)
	}
	epoch, epochErr := wholeNumber(h, headerProducerEpoch, maxNumber)
	seq, seqErr := wholeNumber(h, headerProducerSeq, maxNumber)
	return &producer{id: id, epoch: epoch, seq: seq}, cmp.Or(epochErr, seqErr)
}
