package compat_test

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/internal/testenv"
)

// The archives of these tests have the files that the released binary left when it was stopped.

// playAll performs the steps of a script, and returns all that they received.
func (p *player) playAll(script string) (all []any) {
	for line := range strings.SplitSeq(script, "\n") {
		if isStep(line) {
			all = append(all, p.play(line)...)
		}
	}
	return all
}

// storedScript returns a file of the folder that says how the archives were written.
func storedScript(t *testing.T, name string) string {
	return readText(t, filepath.Join("testdata/084b307f/stored", name))
}

// serveStored runs the binary on the files of a directory.
func serveStored(t *testing.T, dir string) *player {
	return newPlayer(t, serveIn(t, dir, "sqlite:app.db", storedScript(t, "tidewire.yaml")))
}

// serveEmpty is serveStored for a directory without files.
func serveEmpty(t *testing.T, dir string) *player {
	if *binaryFlag == "" {
		t.Fatal("recording needs the binary of the release: pass -binary")
	}
	command(t, "sqlite3", "-bail", filepath.Join(dir, "app.db"), storedScript(t, "schema.sql"))
	return serveStored(t, dir)
}

// The responses are compared without placeholders, because readers have kept their offsets.
func TestDocumentsAndDurableStreamsOpen(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := fixture(t, "084b307f/documents-and-streams", func(t *testing.T, dir string) {
		writer := serveEmpty(t, dir)
		writer.playAll(storedScript(t, "write.script"))
		writer.server.stop()
		copied := t.TempDir()
		check(t, os.CopyFS(copied, os.DirFS(dir)))
		saveWant(t, dir, serveStored(t, copied).playAll(storedScript(t, "read.script")))
	})
	released := decode(readText(t, filepath.Join(dir, "want.json")))
	current := serveStored(t, dir).playAll(storedScript(t, "read.script"))
	for _, d := range (bindings{}).compare("", released, current, false) {
		t.Errorf("%s was %s, and is %s", d.Path, d.Released, d.Current)
	}
}

// webhookRequest is a request with one event, as [backend] keeps it.
type webhookRequest struct{ Body tidewire.WebhookBatch }

// writeWebhookLogs leaves two members in a channel. The backend has acknowledged that the first one
// joined, and has rejected the event of the second, which is saved as what must arrive again.
func writeWebhookLogs(t *testing.T, dir string) {
	p := serveEmpty(t, dir)
	p.playAll(storedScript(t, "acknowledged.script"))
	p.server.backend.failing.Store(true)
	received := p.playAll(storedScript(t, "rejected.script"))
	saveWant(t, dir, received[len(received)-1])
	p.server.stop()
}

// A backlog is dropped after a day, so this test sets its clock to just after the recording.
func TestWebhookLogsOpen(t *testing.T) {
	dir := fixture(t, "084b307f/webhook-logs", writeWebhookLogs)
	rejected := loadWant[webhookRequest](t, dir).Body
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(rejected.Events[0].Time) + time.Minute)
		events := deliverStoredWebhooks(t, dir, rejected)
		if len(events) == 0 {
			t.Fatal("no event was delivered")
		}
		if diff := cmp.Diff(rejected.Events[0], events[0]); diff != "" {
			t.Errorf("the backlog (-released +current):\n%s", diff)
		}
		var got []string
		for _, e := range events[1:] {
			described, err := json.Marshal([]any{e.Type, e.Channel, e.Actor, e.Data})
			check(t, err)
			got = append(got, string(described))
		}
		slices.Sort(got)
		want := []string{
			`["left","room.a","ann",{"name":"Ann"}]`, `["left","room.a","bob",{"name":"Bob"}]`, `["vacated","room.a","",null]`,
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("events for the clients that did not return (-want +got):\n%s", diff)
		}
	})
}

// deliverStoredWebhooks runs a node on stored logs for a minute, and returns the events that it
// delivers for the partition of an earlier batch.
func deliverStoredWebhooks(t *testing.T, dir string, earlier tidewire.WebhookBatch) []tidewire.WebhookEvent {
	var mu sync.Mutex
	var events []tidewire.WebhookEvent
	receive := func(_ context.Context, b tidewire.WebhookBatch) error {
		if b.Partition != earlier.Partition {
			return nil
		}
		if b.Epoch != earlier.Epoch {
			t.Errorf("epoch = %q, want the stored %q", b.Epoch, earlier.Epoch)
		}
		mu.Lock()
		defer mu.Unlock()
		events = append(events, b.Events...)
		return nil
	}
	n, err := tidewire.New(tidewire.Options{
		Streams: openStreamFile(t, dir), Webhook: receive, Logger: quiet, DrainWindow: -1,
		Portable: true, // A poller waits in the kernel, which would stop the test's clock.
	})
	check(t, err)
	check(t, n.Channel("room.{id}", tidewire.ChannelOptions{
		Guard: tidewire.Public, Presence: true,
		Webhooks: []tidewire.WebhookType{tidewire.WebhookJoined, tidewire.WebhookLeft, tidewire.WebhookOccupied, tidewire.WebhookVacated},
	}))
	background(t, n.Run)
	time.Sleep(time.Minute)
	mu.Lock()
	defer mu.Unlock()
	return slices.Clone(events)
}
