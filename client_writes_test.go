package tidewire

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv/app"
)

// A program's guards admit everybody. Its clients still write only where it has said so.
func TestClientWritesOnlyIfTheOptionsSaySo(t *testing.T) {
	t.Parallel()
	n, err := New(Options{DrainWindow: -1})
	if err != nil {
		t.Fatal(err)
	}
	own := func(context.Context, Access) error { return nil }
	check := func(context.Context, *Incoming) error { return nil }
	err = errors.Join(
		n.Channel("public", ChannelOptions{Guard: Public}),
		n.Channel("own", ChannelOptions{Guard: own}),
		n.Channel("open", ChannelOptions{Guard: own, Write: true}),
		n.Channel("checked", ChannelOptions{Guard: own, Incoming: check}),
		n.Object("own", ObjectOptions{Guard: own}),
		n.Object("open", ObjectOptions{Guard: own, Write: true}),
		n.DurableStream("own", DurableStreamOptions{Guard: own}),
		n.DurableStream("open", DurableStreamOptions{Guard: own, Write: true}),
	)
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewServer(n)
	t.Cleanup(web.Close)
	app.Run(t, n.Run)

	const refused = "Write in Go"
	visitor := app.Connect(t, client.Options{URL: web.URL})
	for channel, want := range map[string]string{
		"public": refused, "own": refused, "open": "<nil>", "checked": "<nil>",
	} {
		_, err := visitor.Publish(t.Context(), channel, 1, client.PublishOptions{})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("publishing to %s: %v, want %s", channel, err, want)
		}
	}
	for path, want := range map[string]string{
		"objects/own/log":      refused,
		"objects/open/log":     `"seq":1`,
		"durable-streams/own":  refused,
		"durable-streams/open": "a client can read one and close it",
	} {
		body := strings.NewReader(`{"text":"a"}`)
		response, err := web.Client().Post(web.URL+"/v1/"+path, "application/json", body)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(response.Body)
		if err := errors.Join(err, response.Body.Close()); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), want) {
			t.Errorf("POST %s = %s %s, want %s", path, http.StatusText(response.StatusCode), text, want)
		}
	}
}
