package gather

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestAResponseIsHeldUntilTheEndOfJoin(t *testing.T) {
	t.Parallel()
	chunk := strings.Repeat("x", 10_000)
	for _, start := range []func(*httptest.Server){(*httptest.Server).Start, (*httptest.Server).StartTLS} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c := Of(r)
			err := c.Join(func() {
				_, _ = io.WriteString(w, chunk)
				_ = http.NewResponseController(w).Flush()
				if held := len(*c.gathered); held < len(chunk) {
					t.Errorf("%d bytes are held, want the whole chunk", held)
				}
			})
			if err != nil {
				t.Error(err)
			}
			_, _ = io.WriteString(w, "end")
		}))
		server.Listener = Listener{server.Listener}
		server.Config.ConnContext = Context
		start(server)
		t.Cleanup(server.Close)
		response, err := server.Client().Get(server.URL)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		if err != nil || string(body) != chunk+"end" {
			t.Errorf("got %d bytes and %v, want the chunk and its end", len(body), err)
		}
	}
}

func TestAFailedJoinClosesTheConnection(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	peer, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = peer.Close() }()
	conn, err := Listener{listener}.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := Plain(conn).(*net.TCPConn); !ok {
		t.Errorf("Plain = %T, want the socket", Plain(conn))
	}
	_ = conn.SetWriteDeadline(time.Unix(1, 0))
	if conn.(*Conn).Join(func() { _, _ = conn.Write([]byte("lost")) }) == nil {
		t.Error("Join succeeded after the deadline")
	}
	_ = conn.SetWriteDeadline(time.Time{})
	if _, err := conn.Write([]byte("later")); err == nil {
		t.Error("a write could follow the bytes that were lost")
	}
}
