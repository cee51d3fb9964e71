package stored_test

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/internal/testenv/player"
)

// The archives of these tests have the files that the released binary left when it was stopped.

// storedFolder has the scripts, the schema and the configuration by which archives were written.
type storedFolder string

const (
	firstFormats storedFolder = "testdata/084b307f/stored"
	laterFormats storedFolder = "testdata/bb17bb23/stored"
	rowFormats   storedFolder = "testdata/dc46299f/stored"
	mysqlFormats storedFolder = "testdata/b492de07/stored"
)

func (f storedFolder) read(t *testing.T, name string) string {
	return player.ReadText(t, filepath.Join(string(f), name))
}

// serve runs the binary on the files of a directory.
func (f storedFolder) serve(t *testing.T, dir string) *player.Player {
	return player.New(t, player.Serve(t, dir, "sqlite:app.db", f.read(t, "tidewire.yaml")))
}

// serveEmpty is serve for a directory without files.
func (f storedFolder) serveEmpty(t *testing.T, dir string) *player.Player {
	if !player.HasGivenBinary() {
		t.Fatal("recording needs the binary of the release: pass -binary")
	}
	command(t, "sqlite3", "-bail", filepath.Join(dir, "app.db"), f.read(t, "schema.sql"))
	return f.serve(t, dir)
}

// compareReads runs read.script on an archive, which write has filled. The responses are compared
// without placeholders, because readers have kept their offsets.
func (f storedFolder) compareReads(t *testing.T, archive string, write func(p *player.Player, dir string)) {
	dir := fixture(t, archive, func(t *testing.T, dir string) {
		writer := f.serveEmpty(t, dir)
		write(writer, dir)
		writer.Server.Stop()
		copied := t.TempDir()
		check(t, os.CopyFS(copied, os.DirFS(dir)))
		saveWant(t, dir, f.serve(t, copied).PlayAll(f.read(t, "read.script")))
	})
	released := player.Decode(player.ReadText(t, filepath.Join(dir, "want.json")))
	current := f.serve(t, dir).PlayAll(f.read(t, "read.script"))
	for _, d := range (player.Bindings{}).Compare("", released, current, false) {
		t.Errorf("%s was %.500s, and is %.500s", d.Path, d.Recorded, d.Current)
	}
}

func TestDocumentsAndDurableStreamsOpen(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	eachReleaseWithDocuments(t, func(t *testing.T, prefix string) {
		firstFormats.compareReads(t, prefix+"documents-and-streams", func(p *player.Player, _ string) {
			p.PlayAll(firstFormats.read(p.T, "write.script"))
		})
	})
}

func TestCollectedDocumentsAndFragmentedStreamsOpen(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	laterFormats.compareReads(t, "bb17bb23/collected-and-fragmented", func(p *player.Player, dir string) {
		// A value that exceeds one entry of a log is stored in fragments, which have format 2.
		large := strings.Repeat("flöd 0123456789 ", 70_000)
		p.PlayAll(strings.ReplaceAll(laterFormats.read(p.T, "write.script"), "<large>", large))
		testenv.Eventually(p.T, "the deleted text has left the table", func() bool {
			const count = "SELECT count(*) FROM page_updates WHERE instr(data, CAST('secret' AS BLOB))"
			out, err := exec.Command("sqlite3", filepath.Join(dir, "app.db"), count).Output()
			return err == nil && string(out) == "0\n"
		})
	})
}

// webhookRequest is a request with one event, as [player.Backend] keeps it.
type webhookRequest struct{ Body tidewire.WebhookBatch }

// writeWebhookLogs leaves two members in a channel. The backend has acknowledged that the first one
// joined, and has rejected the event of the second, which is saved as what must arrive again.
func writeWebhookLogs(t *testing.T, dir string) {
	p := firstFormats.serveEmpty(t, dir)
	p.PlayAll(firstFormats.read(t, "acknowledged.script"))
	p.Server.Backend.Failing.Store(true)
	received := p.PlayAll(firstFormats.read(t, "rejected.script"))
	saveWant(t, dir, received[len(received)-1])
	p.Server.Stop()
}

// A backlog is dropped after a day, so this test sets its clock to just after the recording.
func TestWebhookLogsOpen(t *testing.T) {
	eachReleaseWithDocuments(t, testWebhookLogsOpen)
}

func testWebhookLogsOpen(t *testing.T, prefix string) {
	dir := fixture(t, prefix+"webhook-logs", writeWebhookLogs)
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
