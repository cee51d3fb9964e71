// Package player runs the binary, performs the steps of a script against it, and compares what it
// receives with a recording. test/protocol/README.md describes the steps.
package player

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

// Player performs the steps of a script against a server.
type Player struct {
	T      *testing.T
	Server Server

	header  http.Header // for the next request
	sockets map[string]*websocket.Conn
	streams map[string]*bufio.Reader
	// describers has, for each socket with binary messages, the function that makes them readable.
	describers map[string]func([]byte) any
}

// New returns a player without connections.
func New(t *testing.T, s Server) *Player {
	return &Player{
		T: t, Server: s, header: http.Header{}, sockets: map[string]*websocket.Conn{},
		streams: map[string]*bufio.Reader{}, describers: map[string]func([]byte) any{},
	}
}

// IsStep reports whether a line of a script is neither empty nor a comment.
func IsStep(line string) bool { return line != "" && !strings.HasPrefix(line, "#") }

// PlayAll performs the steps of a script, and returns all that they received. In a step, <next>
// stands for the offset at which the previous response says that its stream continues.
func (p *Player) PlayAll(script string) (all []any) {
	for line := range strings.SplitSeq(script, "\n") {
		if strings.Contains(line, "<next>") {
			headers := all[len(all)-1].(map[string]any)["headers"].(map[string]any)
			line = strings.ReplaceAll(line, "<next>", headers["Stream-Next-Offset"].(string))
		}
		if IsStep(line) {
			all = append(all, p.Play(line)...)
		}
	}
	return all
}

// Play performs one step, and returns the responses, frames or events that it received.
func (p *Player) Play(step string) []any {
	verb, rest, _ := strings.Cut(step, " ")
	name, argument, _ := strings.Cut(rest, " ")
	switch verb {
	case "GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS":
		path, body, _ := strings.Cut(argument, " ")
		return []any{p.Describe(p.Request(verb, name, path, body))}
	case "upload":
		path, literal, _ := strings.Cut(argument, " ")
		body, err := strconv.Unquote(literal)
		check(p.T, err)
		return []any{p.Describe(p.Request(http.MethodPost, name, path, body))}
	case "stream":
		who, path, _ := strings.Cut(argument, " ")
		response := p.Request(http.MethodGet, who, path, "")
		p.streams[name] = bufio.NewReader(response.Body)
		return []any{describeHead(response)}
	case "receive":
		response := p.Request(http.MethodPost, "anonymous", "/v1/connections/receive", argument)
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
		p.Server.Exec(rest)
	case "connect":
		p.connect(name, argument, "/v1/socket", "tidewire.1")
	case "open":
		return []any{p.open(name, argument)}
	case "binary":
		p.SendBinary(name, argument)
	case "authenticate":
		p.Authenticate(name, argument)
	case "send":
		check(p.T, p.Socket(name).Write(p.T.Context(), websocket.MessageText, []byte(argument)))
	case "close":
		check(p.T, p.Socket(name).Close(websocket.StatusNormalClosure, ""))
	default:
		p.T.Fatalf("unknown step %q", step)
	}
	return nil
}

// Request makes a request. It escapes the values of the query, so that a script can have plain
// JSON there.
func (p *Player) Request(method, who, path, body string) *http.Response {
	path, query, hasQuery := strings.Cut(path, "?")
	if hasQuery {
		values := url.Values{}
		for pair := range strings.SplitSeq(query, "&") {
			name, value, _ := strings.Cut(pair, "=")
			values.Add(name, value)
		}
		path += "?" + values.Encode()
	}
	header := Bearer(who)
	for name, values := range p.header {
		header[name] = values
	}
	clear(p.header)
	return Send(p.T, method, "http://"+p.Server.Addr+path, header, body)
}

func describeHead(response *http.Response) map[string]any {
	headers := map[string]any{}
	for name, values := range response.Header {
		// The length changes with every added field.
		if name != "Date" && name != "Content-Length" {
			headers[name] = strings.ReplaceAll(strings.Join(values, ", "), response.Request.URL.Host, "<host>")
		}
	}
	return map[string]any{"status": Decode(strconv.Itoa(response.StatusCode)), "headers": headers}
}

// Describe returns the status, headers and body of a response.
func (p *Player) Describe(response *http.Response) map[string]any {
	body, err := io.ReadAll(response.Body)
	check(p.T, err)
	described := describeHead(response)
	described["body"] = Decode(string(body))
	if !utf8.Valid(body) { // JSON would lose these bytes.
		described["body"] = describeBytes(body)
	}
	return described
}

func (p *Player) connect(name, who, path string, subprotocols ...string) {
	options := &websocket.DialOptions{HTTPClient: httpClient, HTTPHeader: Bearer(who), Subprotocols: subprotocols}
	conn, _, err := websocket.Dial(p.T.Context(), "ws://"+p.Server.Addr+path, options)
	check(p.T, err)
	conn.SetReadLimit(1 << 20)
	p.T.Cleanup(func() { _ = conn.CloseNow() })
	p.sockets[name] = conn
}

// Socket returns the socket that a step has opened under a name.
func (p *Player) Socket(name string) *websocket.Conn {
	conn, ok := p.sockets[name]
	if !ok {
		p.T.Fatalf("no socket is named %q", name)
	}
	return conn
}

// read receives a number of frames or events. With "unordered" after the number, it sorts frames by
// their type, for cases in which the protocol allows any order.
func (p *Player) read(name, argument string) []any {
	number, unordered := strings.CutSuffix(argument, " unordered")
	count, err := strconv.Atoi(number)
	check(p.T, err)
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
			return Encode(fields["type"])
		}
		slices.SortStableFunc(received, func(a, b any) int { return strings.Compare(frameType(a), frameType(b)) })
	}
	return received
}

func (p *Player) readFrame(name string, earlier []any) any {
	ctx, cancel := context.WithTimeout(p.T.Context(), testenv.Patience)
	defer cancel()
	kind, data, err := p.Socket(name).Read(ctx)
	for err == nil && kind == websocket.MessageBinary && isKeepalive(data) {
		kind, data, err = p.Socket(name).Read(ctx)
	}
	if code := websocket.CloseStatus(err); code != -1 {
		return map[string]any{"close": Decode(strconv.Itoa(int(code)))}
	}
	if err != nil {
		p.T.Fatalf("socket %s, after %s: %v", name, Encode(earlier), err)
	}
	if kind == websocket.MessageBinary {
		return p.describers[name](data)
	}
	return Decode(string(data))
}

// readParts returns the snapshot that the next part frames carry, with a digest in place of its
// large rows. A client cannot rely on where the text is cut, so that is not recorded.
func (p *Player) readParts(name string) any {
	var joined strings.Builder
	for {
		part, _ := p.readFrame(name, nil).(map[string]any)
		text, _ := part["text"].(string)
		isFirst := part["first"] == true
		if part["type"] != "part" || isFirst != (joined.Len() == 0) {
			p.T.Fatalf("socket %s, after %d bytes in parts: %.200s", name, joined.Len(), Encode(part))
		}
		joined.WriteString(text)
		if part["last"] == true {
			snapshot, _ := Decode(joined.String()).(map[string]any)
			digest := sha256.Sum256([]byte(Encode(snapshot["rows"])))
			delete(snapshot, "rows")
			return map[string]any{"qid": part["qid"], "joined": snapshot, "rowsDigest": hex.EncodeToString(digest[:])}
		}
	}
}

// readEvent returns the fields of the next server-sent event, with its data as "frame".
func (p *Player) readEvent(stream *bufio.Reader) any {
	event := map[string]any{}
	for {
		line, err := stream.ReadString('\n')
		check(p.T, err)
		field, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		value = strings.TrimPrefix(value, " ")
		switch {
		case line == "\n" && event["frame"] != nil:
			return event
		case field == "data":
			event["frame"] = Decode(value)
		case field != "": // Comments, which keep the connection alive, have no field name.
			event[field] = value
		}
	}
}
