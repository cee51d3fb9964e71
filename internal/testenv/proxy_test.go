package testenv_test

import (
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

// connectThrough returns both ends of a connection through a new proxy.
func connectThrough(t *testing.T, hooks testenv.Hooks) (p *testenv.Proxy, client, server net.Conn) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	p = testenv.NewProxy(t, listener.Addr().String(), testenv.ProxyOptions{Watch: func() testenv.Hooks { return hooks }})
	if client, err = net.Dial("tcp", p.Addr); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	if server, err = listener.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	return p, client, server
}

func wantText(t *testing.T, from net.Conn, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(from, got); err != nil || string(got) != want {
		t.Fatalf("read %q, %v; want %q", got, err, want)
	}
}

func TestProxyHoldsOneDirectionUntilItsRelease(t *testing.T) {
	t.Parallel()
	var passed atomic.Bool
	p, client, server := connectThrough(t, testenv.Hooks{ToClient: func([]byte) { passed.Store(true) }})
	release := p.Hold(testenv.ToClient)
	fmt.Fprint(server, "answer")
	for range 20 {
		fmt.Fprint(client, "question")
		wantText(t, server, "question")
	}
	if passed.Load() {
		t.Error("the answer has passed a hold")
	}
	release()
	wantText(t, client, "answer")
	if !passed.Load() {
		t.Error("the client saw the answer before the hook did")
	}
}

func TestProxyLosesHeldDataWhenItIsCut(t *testing.T) {
	t.Parallel()
	closed := make(chan struct{})
	p, client, server := connectThrough(t, testenv.Hooks{Closed: func() { close(closed) }})
	fmt.Fprint(client, "first")
	wantText(t, server, "first")
	release := p.Hold(testenv.BothWays)
	fmt.Fprint(client, "second")
	p.Cut()
	release()
	if rest, _ := io.ReadAll(server); len(rest) > 0 || p.Cuts() != 1 {
		t.Errorf("the server read %q after %d cuts, want nothing after one", rest, p.Cuts())
	}
	<-closed
}

func TestPostgresMessagesAreWholeHoweverTheyArrive(t *testing.T) {
	t.Parallel()
	stream := []byte("1\x00\x00\x00\x04" + "C\x00\x00\x00\x09BEGIN" + "Z\x00\x00\x00\x05T")
	for size := 1; size <= len(stream); size++ {
		var got []string
		hook := testenv.PostgresMessages(func(kind byte, body []byte) { got = append(got, fmt.Sprintf("%c:%s", kind, body)) })
		for piece := range slices.Chunk(stream, size) {
			hook(piece)
		}
		if want := []string{"1:", "C:BEGIN", "Z:T"}; !slices.Equal(got, want) {
			t.Errorf("in pieces of %d bytes: %q, want %q", size, got, want)
		}
	}
}
