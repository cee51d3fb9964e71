package app

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// OutboxKey returns an idempotency key that can be looked up.
func OutboxKey(n int) string { return fmt.Sprint("3141592653-589793238-462643383-2795028841/", n) }

// LookUp sends a lookup on a new connection. It returns the answer's data, or the refusal's code.
func LookUp(t testing.TB, url string, header http.Header, data any) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	conn, _, err := Dial(t, url, websocket.DialOptions{HTTPHeader: header})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.CloseNow() }()
	var reply wire.Reply
	for _, frame := range []map[string]any{{"type": "hello", "protocol": 1}, {"type": "lookup", "id": "1", "data": data}} {
		if err := wsjson.Write(ctx, conn, frame); err != nil {
			t.Fatal(err)
		}
		if err := wsjson.Read(ctx, conn, &reply); err != nil {
			t.Fatal(err)
		}
	}
	return cmp.Or(string(reply.Code), string(reply.Data))
}
