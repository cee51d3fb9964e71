package stored_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/client"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/player"
	"github.com/tidewire/tidewire/mutation"
)

type outboxState struct {
	Waiting []client.Write
	Failed  []client.FailedWrite
}

func TestGoOutboxOpens(t *testing.T) {
	dir := fixture(t, "go-outbox", func(t *testing.T, dir string) { writeOutbox(t, dir, nil) })
	checkOutbox(t, dir)
}

// Since e2545df, the outbox binds each write to a fingerprint of its author's claims. The current
// server must compute the same one, or it would reject every stored write.
func TestGoOutboxWithAuthorsOpens(t *testing.T) { eachLaterRelease(t, checkOutboxWithAuthors) }

func checkOutboxWithAuthors(t *testing.T, prefix string) {
	dir := fixture(t, prefix+"go-outbox", func(t *testing.T, dir string) { writeOutbox(t, dir, player.Bearer("ann")) })
	outbox := checkOutbox(t, dir)
	server := startOutboxServer(t, func(context.Context, mutation.Tx, *mutation.Call) (any, []mutation.Record, error) {
		return nil, nil, nil
	})
	for _, write := range outbox.Waiting {
		author := write.Author
		if !author.Confirmed || author.Actor != "ann" || author.Identity == "" {
			t.Fatalf("author = %+v, want ann with a fingerprint", author)
		}
		path := "/v1/mutations/add?identity=" + url.QueryEscape(author.Identity)
		for user, want := range map[string]int{"ann": http.StatusOK, "ann-elsewhere": http.StatusConflict} {
			header := player.Bearer(user)
			header.Set("Idempotency-Key", write.Key)
			response := player.Send(t, http.MethodPost, server.URL+path, header, `{"input":`+string(write.Input)+`}`)
			if response.StatusCode != want {
				t.Errorf("%s sent by %s: status %d, want %d", write.Input, user, response.StatusCode, want)
			}
		}
	}
}

func checkOutbox(t *testing.T, dir string) outboxState {
	o := openOutbox(t, dir)
	got := outboxState{o.Waiting(), o.Failed()}
	if len(got.Waiting) != 2 || len(got.Failed) != 1 || got.Waiting[0].Sent.IsZero() {
		t.Errorf("outbox = %+v, want one sent, one unsent and one rejected mutation", got)
	}
	if diff := cmp.Diff(loadWant[outboxState](t, dir), got); diff != "" {
		t.Errorf("outbox (-released +current):\n%s", diff)
	}
	return got
}

func openOutbox(t *testing.T, dir string) *client.Outbox {
	o, err := client.OpenOutbox(filepath.Join(dir, "outbox.log"))
	check(t, err)
	t.Cleanup(func() { check(t, o.Close()) })
	return o
}

// startOutboxServer starts a node with the mutation "add".
func startOutboxServer(t *testing.T, run func(context.Context, mutation.Tx, *mutation.Call) (any, []mutation.Record, error)) *httptest.Server {
	verifier, err := auth.NewJWT(auth.JWTOptions{Secret: []byte(player.JWTSecret)})
	check(t, err)
	authenticate := func(r *http.Request) (*tidewire.Grant, error) {
		if _, ok := auth.Token(r); !ok {
			return &tidewire.Grant{}, nil
		}
		return tidewire.AuthenticateWith(verifier)(r)
	}
	n, err := tidewire.New(tidewire.Options{Authenticate: authenticate, Logger: quiet})
	check(t, err)
	check(t, n.Mutation(tidewire.Mutation{Name: "add", Guard: tidewire.Public, Run: mutation.Mutation{Store: mutation.NewMemory(), Run: run}}))
	background(t, n.Run)
	server := httptest.NewServer(n)
	t.Cleanup(server.Close)
	return server
}

// writeOutbox leaves a mutation in each state: done, rejected, sent without a response, and unsent.
func writeOutbox(t *testing.T, dir string, credential http.Header) {
	received := make(chan struct{})
	run := func(_ context.Context, _ mutation.Tx, c *mutation.Call) (any, []mutation.Record, error) {
		switch string(c.Input) {
		case `{"state":"rejected"}`:
			return nil, nil, mutation.Refuse("SOLD_OUT", "sold out")
		case `{"state":"sent"}`:
			close(received)
			<-t.Context().Done()
		}
		return nil, nil, nil
	}
	server := startOutboxServer(t, run)
	o := openOutbox(t, dir)
	c, err := client.New(client.Options{URL: "ws://" + server.Listener.Addr().String(), Header: credential, Outbox: o, Logger: quiet})
	check(t, err)
	t.Cleanup(func() { saveWant(t, dir, outboxState{o.Waiting(), o.Failed()}) }) // after Run
	background(t, c.Run)
	enqueue := func(state string) {
		_, err := c.Enqueue("add", map[string]string{"state": state})
		check(t, err)
	}
	enqueue("done")
	enqueue("rejected")
	testenv.Eventually(t, "the rejection", func() bool { return len(o.Failed()) == 1 })
	enqueue("sent")
	<-received
	enqueue("unsent")
}
