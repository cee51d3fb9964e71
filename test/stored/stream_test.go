package stored_test

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/storage/sqlite"
	"github.com/tidewire/tidewire/stream"
)

func openStreamFile(t *testing.T, dir string) stream.Store {
	s, err := sqlite.OpenStream(filepath.Join(dir, "streams.db"), sqlite.StreamOptions{Logger: quiet})
	check(t, err)
	t.Cleanup(func() { check(t, s.Close()) })
	return s
}

func TestSQLiteStreamFilesOpen(t *testing.T) {
	for _, version := range []string{"v1", "v2"} {
		t.Run(version, func(t *testing.T) {
			dir := fixture(t, "sqlite-stream-"+version, func(t *testing.T, dir string) { writeLogs(t, openStreamFile(t, dir), dir) })
			checkLogs(t, openStreamFile(t, dir), dir)
		})
	}
}

var payloads = [][]byte{[]byte("héllo"), {}, {0, 0xff, '\n'}, bytes.Repeat([]byte("large "), 3000)}

func startNode(t *testing.T, s stream.Store) *tidewire.Node {
	n, err := tidewire.New(tidewire.Options{Streams: s, Logger: quiet, DrainWindow: -1, CommandTimeout: time.Minute})
	check(t, err)
	const century = 100 * 365 * 24 * time.Hour // the archives must not expire
	check(t, n.Channel("room", tidewire.ChannelOptions{Guard: tidewire.Public, History: &tidewire.History{Size: 10, TTL: century}}))
	background(t, n.Run)
	return n
}

// writeLogs writes a complete log, a trimmed log, a channel history and an object's event log.
func writeLogs(t *testing.T, s stream.Store, dir string) {
	ctx, n := t.Context(), startNode(t, s)
	for i, data := range payloads {
		_, err := s.Append(ctx, "complete", data, stream.AppendOptions{Key: fmt.Sprint(i)})
		check(t, err)
		_, err = s.Append(ctx, "trimmed", data, stream.AppendOptions{Retain: stream.Retention{Count: 2}})
		check(t, err)
		_, err = n.Publish(ctx, "room", map[string]int{"n": i}, tidewire.PublishOptions{})
		check(t, err)
		check(t, n.Objects().Do(ctx, "job", func(ctx context.Context, e *object.Event) error {
			_, err := e.Append(ctx, fmt.Sprint("event ", i), "")
			return err
		}))
	}
	saveWant(t, dir, readLogs(t, s, n))
}

func readLogs(t *testing.T, s stream.Store, n *tidewire.Node) map[string]stream.Page {
	pages := map[string]stream.Page{}
	for name, after := range map[string]uint64{"complete": 0, "trimmed": 2} {
		head, err := s.Head(t.Context(), name)
		check(t, err)
		pages[name], err = s.Read(t.Context(), name, stream.Position{Offset: after, Epoch: head.Epoch}, 10)
		check(t, err)
	}
	check(t, n.Objects().Do(t.Context(), "job", func(ctx context.Context, e *object.Event) (err error) {
		pages["object"], err = e.Read(ctx, stream.Position{}, 10)
		return err
	}))
	return pages
}

// checkLogs checks every entry that writeLogs wrote, and that an append continues the log.
func checkLogs(t *testing.T, s stream.Store, dir string, opts ...cmp.Option) {
	n := startNode(t, s)
	got := readLogs(t, s, n)
	if diff := cmp.Diff(loadWant[map[string]stream.Page](t, dir), got, append(opts, cmpopts.EquateEmpty())...); diff != "" {
		t.Errorf("logs (-released +current):\n%s", diff)
	}
	history, err := n.History(t.Context(), "room", tidewire.HistorySince{}, 10)
	check(t, err)
	if len(history.Messages) != len(payloads) || len(got["complete"].Entries) != len(payloads) {
		t.Fatalf("%d messages and %d entries, want %d each", len(history.Messages), len(got["complete"].Entries), len(payloads))
	}
	for i, m := range history.Messages {
		if want := fmt.Sprintf(`{"n":%d}`, i); string(m.Data) != want {
			t.Errorf("message %d = %s, want %s", i, m.Data, want)
		}
	}
	next, err := s.Append(t.Context(), "complete", []byte("new"), stream.AppendOptions{})
	check(t, err)
	if head := got["complete"].Head; next.Offset != head.Offset+1 || next.Epoch != head.Epoch {
		t.Errorf("Append = %+v, want the position after %+v", next, head)
	}
}
