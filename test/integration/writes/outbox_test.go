package writes_test

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/outbox"
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv/app"
	"github.com/tidewire/tidewire/storage/mysql"
	"github.com/tidewire/tidewire/storage/postgres"
	"github.com/tidewire/tidewire/storage/sqlite"
)

func TestAFormerSenderCannotLoseAnEvent(t *testing.T) {
	onEach(t, func(t *testing.T, w *world) {
		check(outbox.Of(w.db).Create(t.Context()))
		table := outbox.NewTable(outbox.Of(w.db), w.eventTable())
		add := func(values string) {
			w.exec("INSERT INTO " + w.eventTable() + " (id, at, due, bytes, body) VALUES " + values)
		}
		take := func(turn outbox.Turn, want string) []outbox.Event {
			t.Helper()
			turn.Limit = outbox.MaxBatch
			events := must(table.Take(t.Context(), turn))
			got := ""
			for _, e := range events {
				got += e.ID
			}
			if got != want {
				t.Fatalf("%s takes %q, want %q", turn.Sender, got, want)
			}
			return events
		}
		add("('a', 2, 2, 1, ''), ('b', 3, 3, 2000000, '')")
		late := take(outbox.Turn{Sender: "paused"}, "a")
		expire := "UPDATE " + w.eventTable() + "_lease SET expires = 1"
		w.exec(expire)
		check(table.Renew(t.Context(), "paused"))
		take(outbox.Turn{Sender: "other"}, "")
		w.exec(expire)
		if again := take(outbox.Turn{Sender: "other"}, "a"); again[0].Seq != late[0].Seq {
			t.Error("a repeated event has another number")
		}
		add("('c', 1, 1, 1, '')") // It was inserted first, and commits last.
		b := take(outbox.Turn{Sender: "other", SetAside: &late[0], Delay: time.Hour}, "b")
		take(outbox.Turn{Sender: "paused", Handled: late}, "")
		w.exec("UPDATE " + w.eventTable() + " SET due = 5 WHERE id = 'a'")
		rest := take(outbox.Turn{Sender: "other", Handled: b}, "ca")
		if rest[0].Seq <= b[0].Seq {
			t.Error("a handler would skip the event that has committed last")
		}

		uninstall := func() error {
			if file, ok := w.db.(*sqlite.Database); ok {
				return file.Uninstall(t.Context())
			}
			if server, ok := w.db.(*mysql.Database); ok {
				_, err := server.Uninstall(t.Context())
				return err
			}
			_, _, err := w.db.(*postgres.Database).Uninstall(t.Context(), false)
			return err
		}
		if err := uninstall(); err == nil || !strings.Contains(err.Error(), "still wait for the backend (2)") {
			t.Errorf("Uninstall with a backlog = %v", err)
		}
		take(outbox.Turn{Sender: "other", Handled: rest}, "")
		// The last number is lower after a restore, and ahead after the clock has gone back.
		for _, last := range []int64{0, 2 * rest[1].Seq} {
			w.exec(fmt.Sprint("UPDATE ", w.eventTable(), "_lease SET seq = ", last))
			add("('d', 1, 1, 1, '')")
			next := take(outbox.Turn{Sender: "other"}, "d")
			if next[0].Seq <= max(last, rest[1].Seq/2) {
				t.Errorf("after %d, the next number is %d", last, next[0].Seq)
			}
			take(outbox.Turn{Sender: "other", Handled: next}, "")
		}
		check(uninstall())
		if w.sql.Try(expire) == nil {
			t.Error("the lease is left behind")
		}
	})
}

func TestWithoutItsTableOnlyAMutationWithTheWebhookWaits(t *testing.T) {
	t.Parallel()
	w := newWorld(t, onPostgres, nil)
	touch := tidewire.Write{SQL: []string{"UPDATE markers SET seen = seen + 1 WHERE id = 1"}}
	w.wantVerdict("ann", w.declare(touch), nil, "ok") // It creates the table of keys.
	role := "guest_" + strings.ToLower(rand.Text())
	w.exec("CREATE ROLE " + role + " LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC; GRANT USAGE ON SCHEMA tidewire_meta TO " + role +
		"; GRANT ALL ON ALL TABLES IN SCHEMA public, tidewire_meta TO " + role)
	address := must(url.Parse(w.sql.Source))
	address.User = url.User(role)
	w.db = w.sql.Open(app.OpenOptions{Through: func(string) string { return address.String() }})
	w.node = w.newNode(slog.New(slog.DiscardHandler))
	name := w.announce(touch)
	w.wantVerdict("ann", name, nil, "DATABASE_UNAVAILABLE")
	w.wantVerdict("ann", w.declare(touch), nil, "ok")
	w.exec(must(outbox.Of(w.db).Locate(t.Context())).Fix)
	w.wantVerdict("ann", name, nil, "ok")
	w.want("SELECT seen, (SELECT count(*) FROM "+w.eventTable()+") FROM markers WHERE id = 1", "4, 1")

	// In public, default privileges must not open the events to other roles.
	w.exec("DROP TABLE tidewire_meta.tidewire_events, tidewire_meta.tidewire_events_lease; GRANT CREATE ON SCHEMA public TO " + role +
		"; ALTER DEFAULT PRIVILEGES FOR ROLE " + role + " GRANT ALL ON TABLES TO app_user")
	check(outbox.Of(w.db).Create(t.Context()))
	w.want("SELECT has_table_privilege('app_user', 'public.tidewire_events', 'SELECT')", "false")
}
