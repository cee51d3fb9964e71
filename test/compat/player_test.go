package compat_test

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/internal/testenv"
)

// player performs the steps of a script against a server. README.md describes the steps.
type player struct {
	t       *testing.T
	server  server
	header  http.Header // for the next request
	sockets map[string]*websocket.Conn
	streams map[string]*bufio.Reader
	// describers has, for each socket with binary messages, the function that makes them readable.
	describers map[string]func([]byte) any
}

func newPlayer(t *testing.T, s server) *player {
	return &player{
		t: t, server: s, header: http.Header{}, sockets: map[string]*websocket.Conn{},
		streams: map[string]*bufio.Reader{}, describers: map[string]func([]byte) any{},
	}
}

// play performs one step, and returns the responses, frames or events that it received.
func (p *player) play(step string) []any {
	verb, rest, _ := strings.Cut(step, " ")
	name, argument, _ := strings.Cut(rest, " ")
	switch verb {
	case "GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS":
		path, body, _ := strings.Cut(argument, " ")
		return []any{p.describe(p.request(verb, name, path, body))}
	case "upload":
		path, literal, _ := strings.Cut(argument, " ")
		body, err := strconv.Unquote(literal)
		check(p.t, err)
		return []any{p.describe(p.request(http.MethodPost, name, path, body))}
	case "stream":
		who, path, _ := strings.Cut(argument, " ")
		response := p.request(http.MethodGet, who, path, "")
		p.streams[name] = bufio.NewReader(response.Body)
		return []any{describeHead(response)}
	case "receive":
		response := p.request(http.MethodPost, "anonymous", "/v1/connections/receive", argument)
		p.streams[name] = bufio.NewReader(response.Body)
		return []any{describeHead(response)}
	case "read":
		return p.read(name, argument)
	case "parts":
		return []any{p.readParts(name)}
	case "webhooks":
		return p.readWebhooks(name, argument)
	case "header":
		p.header.Set(name, argument)
	case "sql":
		p.server.exec(rest)
	case "connect":
		p.connect(name, argument, "/v1/socket", "tidewire.1")
	case "open":
		return []any{p.open(name, argument)}
	case "binary":
		p.sendBinary(name, argument)
	case "authenticate":
		p.authenticate(name, argument)
	case "send":
		check(p.t, p.socket(name).Write(p.t.Context(), websocket.MessageText, []byte(argument)))
	case "close":
		check(p.t, p.socket(name).Close(websocket.StatusNormalClosure, ""))
	default:
		p.t.Fatalf("unknown step %q", step)
	}
	return nil
}

// request escapes the values of the query, so that a script can have plain JSON there.
func (p *player) request(method, who, path, body string) *http.Response {
	path, query, hasQuery := strings.Cut(path, "?")
	if hasQuery {
		values := url.Values{}
		for pair := range strings.SplitSeq(query, "&") {
			name, value, _ := strings.Cut(pair, "=")
			values.Add(name, value)
		}
		path += "?" + values.Encode()
	}
	header := bearer(who)
	for name, values := range p.header {
		header[name] = values
	}
	clear(p.header)
	return send(p.t, method, "http://"+p.server.addr+path, header, body)
}

func describeHead(response *http.Response) map[string]any {
	headers := map[string]any{}
	for name, values := range response.Header {
		// The length changes with every added field.
		if name != "Date" && name != "Content-Length" {
			headers[name] = strings.ReplaceAll(strings.Join(values, ", "), response.Request.URL.Host, "<host>")
		}
	}
	return map[string]any{"status": decode(strconv.Itoa(response.StatusCode)), "headers": headers}
}

func (p *player) describe(response *http.Response) map[string]any {
	body, err := io.ReadAll(response.Body)
	check(p.t, err)
	described := describeHead(response)
	described["body"] = decode(string(body))
	if !utf8.Valid(body) { // JSON would lose these bytes.
		described["body"] = describeBytes(body)
	}
	return described
}

func (p *player) connect(name, who, path string, subprotocols ...string) {
	options := &websocket.DialOptions{HTTPClient: httpClient, HTTPHeader: bearer(who), Subprotocols: subprotocols}
	conn, _, err := websocket.Dial(p.t.Context(), "ws://"+p.server.addr+path, options)
	check(p.t, err)
	conn.SetReadLimit(1 << 20)
	p.t.Cleanup(func() { _ = conn.CloseNow() })
	p.sockets[name] = conn
}

func (p *player) socket(name string) *websocket.Conn {
	conn, ok := p.sockets[name]
	if !ok {
		p.t.Fatalf("no socket is named %q", name)
	}
	return conn
}

// read receives a number of frames or events. With "unordered" after the number, it sorts frames by
// their type, for cases in which the protocol allows any order.
func (p *player) read(name, argument string) []any {
	number, unordered := strings.CutSuffix(argument, " unordered")
	count, err := strconv.Atoi(number)
	check(p.t, err)
	var received []any
	for range count {
		if stream, ok := p.streams[name]; ok {
			received = append(received, p.readEvent(stream))
		} else {
			received = append(received, p.readFrame(name, received))
		}
	}
	if unordered {
		frameType := func(frame any) string {
			fields, _ := frame.(map[string]any)
			return encode(fields["type"])
		}
		slices.SortStableFunc(received, func(a, b any) int { return strings.Compare(frameType(a), frameType(b)) })
	}
	return received
}

func (p *player) readFrame(name string, earlier []any) any {
	ctx, cancel := context.WithTimeout(p.t.Context(), testenv.Patience)
	defer cancel()
	kind, data, err := p.socket(name).Read(ctx)
	for err == nil && kind == websocket.MessageBinary && isKeepalive(data) {
		kind, data, err = p.socket(name).Read(ctx)
	}
	if code := websocket.CloseStatus(err); code != -1 {
		return map[string]any{"close": decode(strconv.Itoa(int(code)))}
	}
	if err != nil {
		p.t.Fatalf("socket %s, after %s: %v", name, encode(earlier), err)
	}
	if kind == websocket.MessageBinary {
		return p.describers[name](data)
	}
	return decode(string(data))
}

// readParts returns the snapshot that the next part frames carry, with a digest in place of its
// large rows. A client cannot rely on where the text is cut, so that is not recorded.
func (p *player) readParts(name string) any {
	var joined strings.Builder
	for {
		part, _ := p.readFrame(name, nil).(map[string]any)
		text, _ := part["text"].(string)
		isFirst := part["first"] == true
		if part["type"] != "part" || isFirst != (joined.Len() == 0) {
			p.t.Fatalf("socket %s, after %d bytes in parts: %.200s", name, joined.Len(), encode(part))
		}
		joined.WriteString(text)
		if part["last"] == true {
			snapshot, _ := decode(joined.String()).(map[string]any)
			digest := sha256.Sum256([]byte(encode(snapshot["rows"])))
			delete(snapshot, "rows")
			return map[string]any{"qid": part["qid"], "joined": snapshot, "rowsDigest": hex.EncodeToString(digest[:])}
		}
	}
}

// readEvent returns the fields of the next server-sent event, with its data as "frame".
func (p *player) readEvent(stream *bufio.Reader) any {
	event := map[string]any{}
	for {
		line, err := stream.ReadString('\n')
		check(p.t, err)
		field, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		value = strings.TrimPrefix(value, " ")
		switch {
		case line == "\n" && event["frame"] != nil:
			return event
		case field == "data":
			event["frame"] = decode(value)
		case field != "": // Comments, which keep the connection alive, have no field name.
			event[field] = value
		}
	}
}
