package demo

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidewire/tidewire/client/durable"
)

// script stands in for the output of a model. It is one sentence, so that a reader who is removed
// loses it in the middle.
const script = "The launch is on track, since the name is picked and sign-in is nearly fixed, so what " +
	"remains is to write the post and to announce the price, which for now only the members of this " +
	"project may know: twelve euros a month."

const (
	wordInterval = 250 * time.Millisecond
	maxReplies   = 100 // at one time
)

// replies writes the script to durable streams, as a backend writes a model's tokens. Its methods
// may be called from any goroutine.
type replies struct {
	server  durable.Options
	key     string
	ctx     context.Context // ends with close
	cancel  context.CancelFunc
	writers errgroup.Group
}

func newReplies(ctx context.Context, url, key string) *replies {
	r := &replies{key: key, server: durable.Options{
		URL:        url,
		Token:      func(context.Context) (string, error) { return key, nil },
		HTTPClient: &http.Client{Transport: &http.Transport{}}, // It uses no proxy.
		Retry:      time.Second,
		Lease:      true,
	}}
	r.ctx, r.cancel = context.WithCancel(ctx)
	r.writers.SetLimit(maxReplies)
	return r
}

// start creates a stream, and writes it in the background.
func (r *replies) start(name string) error {
	w, err := durable.Create(r.ctx, r.server, name)
	if err != nil {
		return err
	}
	hasStarted := r.writers.TryGo(func() error { return writeScript(w) })
	if !hasStarted {
		w.Fail()
		return errors.New("too many replies are being written; try again in a moment")
	}
	return nil
}

// exists reports whether the server has a stream.
func (r *replies) exists(ctx context.Context, name string) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, r.server.URL+"/v1/durable-streams/"+name, nil)
	if err != nil {
		return false
	}
	request.Header.Set("Authorization", "Bearer "+r.key)
	response, err := r.server.HTTPClient.Do(request)
	if err != nil {
		return false
	}
	_ = response.Body.Close()
	return response.StatusCode == http.StatusOK
}

func writeScript(w *durable.Writer) error {
	defer w.Fail()
	for word := range strings.SplitAfterSeq(script, " ") {
		if err := w.Write(word); err != nil {
			return err
		}
		time.Sleep(wordInterval)
	}
	return w.Close()
}

// close ends the replies that are being written.
func (r *replies) close() {
	r.cancel()
	_ = r.writers.Wait() // Readers learn of a failure from the stream.
	r.server.HTTPClient.CloseIdleConnections()
}
