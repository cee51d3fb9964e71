package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/testenv"
)

// hold opens a connection from a local address and leaves it idle after one request.
func hold(t *testing.T, from, url string) net.Conn {
	t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Timeout: testenv.Patience}
	conn, err := d.DialContext(t.Context(), "tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(testenv.Patience))
	ask(t, conn)
	return conn
}

// ask makes a request on a connection.
func ask(t *testing.T, conn net.Conn) {
	t.Helper()
	if _, err := io.WriteString(conn, "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s, %v", resp.Status, err)
	}
}

// A client that keeps connections open without using them loses those, and nobody else any.
func TestIdleConnectionsKeepNobodyOut(t *testing.T) {
	t.Parallel()
	const most = 20
	s := serve(t, fmt.Sprintf("auth: {anonymous: true}\nhttp_connections: %d", most), nil)
	other := hold(t, "127.0.0.1", s.url)
	var idle []net.Conn
	for range 3 * most {
		idle = append(idle, hold(t, "127.0.0.2", s.url))
	}
	ask(t, other)
	open := 0
	for _, conn := range idle {
		_ = conn.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
		if _, err := conn.Read(make([]byte, 1)); err != nil && strings.Contains(err.Error(), "timeout") {
			open++
		}
	}
	if open >= most || open < most/2 {
		t.Errorf("%d idle connections of one client are open, want fewer than %d", open, most)
	}
}

// A request that waits is not cut off for connections that are idle, nor for those of its own
// address that come later.
func TestNewConnectionsCutOffNoWaitingRequest(t *testing.T) {
	t.Parallel()
	s := serve(t, "auth: {anonymous: true}\nobjects: [{pattern: a, guard: public}]\nhttp_connections: 16", nil)
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+"/v1/objects/a/channels/c/messages?wait=500", nil)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		resp, err := http.DefaultClient.Do(r)
		if err == nil {
			err = resp.Body.Close()
			if resp.StatusCode != http.StatusNoContent {
				err = fmt.Errorf("the wait ended with %s", resp.Status)
			}
		}
		done <- err
	}()
	for range 60 {
		hold(t, "127.0.0.1", s.url)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}
