package hub_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/tidewire/tidewire/internal/hub"
)

func TestSocketOfARequestJoinsThoseOfWebSockets(t *testing.T) {
	eachPath(t, func(t *testing.T, p path) {
		s := p.serve(t, hub.Options{}, func() hub.Handler {
			return funcs{message: func(c *hub.Conn, _ bool, data []byte) { _ = c.Join("c", hub.Everyone, data) }}
		})
		upgraded, _ := s.dial(t)
		upgraded.send("hello")
		upgraded.want("hello")

		conn, err := net.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if p.tls {
			conn = tlsClient(conn)
		}
		// The first message comes with the request.
		if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: hub\r\n\r\nhello\n"); err != nil {
			t.Fatal(err)
		}
		r := bufio.NewReader(conn)
		if res, err := http.ReadResponse(r, nil); err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("answered %v, %v", res, err)
		}
		wantLine(t, r, "hello\n")
		if n, err := s.Publish("c", hub.Message{Encode: text("to both")}); n != 2 || err != nil {
			t.Errorf("Publish = %d, %v, want 2", n, err)
		}
		upgraded.want("to both")
		wantLine(t, r, "to both\n")
		go s.stop()
		wantLine(t, r, ".1001 server stopping\n")
		upgraded.wantClose(1001)
	})
}

func wantLine(t *testing.T, r *bufio.Reader, want string) {
	t.Helper()
	if got, err := r.ReadString('\n'); got != want {
		t.Errorf("read %q, %v, want %q", got, err, want)
	}
}
