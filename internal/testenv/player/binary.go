package player

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/coder/websocket"
)

// open connects a socket of a document or of a durable stream, and returns the subprotocol that the
// server chose. The argument has who connects, the path and the subprotocols to offer.
func (p *Player) open(name, argument string) any {
	fields := strings.Fields(argument)
	who, path := fields[0], fields[1]
	p.connect(name, who, path, fields[2:]...)
	p.describers[name] = describeBytes
	if strings.HasPrefix(path, "/v1/durable-streams/") {
		p.describers[name] = describeBatch
	}
	return map[string]any{"subprotocol": p.Socket(name).Subprotocol()}
}

// SendBinary sends a message that is written as a Go string literal.
func (p *Player) SendBinary(name, literal string) {
	message, err := strconv.Unquote(literal)
	check(p.T, err)
	check(p.T, p.Socket(name).Write(p.T.Context(), websocket.MessageBinary, []byte(message)))
}

// Authenticate sends the first message of a Hocuspocus provider. The argument has the document and
// who opens it. A script cannot spell this message, because tokens differ from run to run.
func (p *Player) Authenticate(name, argument string) {
	const typeAuth, stepToken = 2, 0
	document, who, _ := strings.Cut(argument, " ")
	token := strings.TrimPrefix(Bearer(who).Get("Authorization"), "Bearer ")
	message := append(AppendText(nil, document), typeAuth, stepToken)
	check(p.T, p.Socket(name).Write(p.T.Context(), websocket.MessageBinary, AppendText(message, token)))
}

// AppendText appends a text with its length, as Hocuspocus encodes it.
func AppendText(message []byte, text string) []byte {
	return append(binary.AppendUvarint(message, uint64(len(text))), text...)
}

// isKeepalive reports whether a message of a document is a list of no cursors, which the server
// sends after a silence. Hocuspocus puts the document's name before it.
func isKeepalive(message []byte) bool {
	name, isEmptyList := bytes.CutSuffix(message, []byte{1, 1, 0})
	return isEmptyList && (len(name) == 0 || int(name[0]) == len(name)-1)
}

// describeBytes percent-encodes what is not printable ASCII, so that names and text stay readable.
func describeBytes(message []byte) any {
	var text strings.Builder
	for _, b := range message {
		if b < ' ' || b > '~' || b == '%' {
			fmt.Fprintf(&text, "%%%02x", b)
		} else {
			text.WriteByte(b)
		}
	}
	return map[string]any{"binary": text.String()}
}

// describeBatch splits a message of a durable stream into its control object and its data.
func describeBatch(message []byte) any {
	control, data, _ := bytes.Cut(message, []byte("\n"))
	return map[string]any{"control": Decode(string(control)), "data": string(data)}
}
