package testserver

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/coder/websocket"
)

// These values are those of the Hocuspocus protocol.
const (
	hocuspocusAuth    = 2
	hocuspocusToken   = 0
	hocuspocusGranted = 2
)

// documentAccess is what a client may do with a document.
type documentAccess struct {
	Read  bool `json:"read"`
	Write bool `json:"write"`
	// Reason is the server's text if it denies reading.
	Reason string `json:"reason,omitempty"`
}

// openDocument asks a server for a document as a provider does, and leaves before it syncs.
func openDocument(ctx context.Context, url, name, token string) (documentAccess, error) {
	// Only the rules decide here, so the probe passes for the newest editor.
	conn, _, err := websocket.Dial(ctx, fmt.Sprintf("%s/v1/hocuspocus?editor_version=%d", url, math.MaxInt32), nil)
	if err != nil {
		return documentAccess{}, err
	}
	defer func() { _ = conn.CloseNow() }()
	prefix := append(appendText(nil, name), hocuspocusAuth)
	request := appendText(append(bytes.Clone(prefix), hocuspocusToken), token)
	if err := conn.Write(ctx, websocket.MessageBinary, request); err != nil {
		return documentAccess{}, err
	}
	for {
		_, message, err := conn.Read(ctx)
		if err != nil {
			return documentAccess{}, fmt.Errorf("document %q: %w", name, err)
		}
		answer, isAuth := bytes.CutPrefix(message, prefix)
		if !isAuth || len(answer) == 0 || answer[0] == hocuspocusToken {
			continue
		}
		_, size := binary.Uvarint(answer[1:])
		if size <= 0 {
			return documentAccess{}, errors.New("the server's answer has no text")
		}
		text := string(answer[1+size:])
		if answer[0] == hocuspocusGranted {
			return documentAccess{Read: true, Write: text == "read-write"}, nil
		}
		return documentAccess{Reason: text}, nil
	}
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}
