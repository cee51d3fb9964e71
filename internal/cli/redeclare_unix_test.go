//go:build unix

package cli

import (
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/wire"
)

// Shows F13 and F14.
func TestReloadChangesRulesOnOpenConnections(t *testing.T) {
	const ddl = `CREATE TABLE memos (id integer PRIMARY KEY, body text); INSERT INTO memos VALUES (1, 'a'), (2, 'b'); CREATE TABLE shares (id integer PRIMARY KEY, who text)`
	onBothDatabases(t, ddl, func(t *testing.T, config string, sql func(string)) {
		config += `addr: 127.0.0.1:0
entities: [{name: memo, from: memos, visible: id > 0, write: "TRUE", writable: [body]}]
mutations: [{name: edit, entity: memo, update: {body: $body}, guard: public}]
queries:
  - {name: memos, entity: memo, guard: authenticated}
  - {name: other, entity: memo, guard: public}
`
		dir := t.TempDir()
		write := func(text string) { orPanic(0, os.WriteFile(dir+"/tidewire.yaml", []byte(text), 0o600)) }
		write(config)
		p := startProcess(t, dir, "./tidewire", "serve")
		defer func() { _ = p.Process.Kill(); <-p.ended }()
		s := &running{url: "http://" + p.listening(t)}
		reload := func(logged string, replacements ...string) string {
			t.Helper()
			next, before := strings.NewReplacer(replacements...).Replace(config), len(p.stderr.String())
			write(next)
			_ = p.Process.Signal(syscall.SIGHUP)
			testenv.Eventually(t, logged, func() bool { return strings.Contains(p.stderr.String()[before:], logged) })
			return next
		}
		metric := func(name string) string {
			_, text := get(t, s.url+"/metrics")
			_, text, _ = strings.Cut(text, "\n"+name+" ")
			return strings.Fields(text)[0]
		}

		memos, c := watch(t, s, "memos", "ann", nil), connect(t, s.url, token(t, "bob", nil))
		var subscribed, offset atomic.Uint64
		var channelError, queryError atomic.Value
		orPanic(c.Subscribe("open.1", client.SubscribeOptions{
			OnSubscribed: func(client.Subscribed) { subscribed.Add(1) }, OnMessage: func(m client.Message) { offset.Store(m.Offset) },
			OnRefused: func(e *wire.Error) { channelError.Store(e.Code) },
		}))
		other := orPanic(c.Query("other", nil, client.QueryOptions{OnRefused: func(e *wire.Error) { queryError.Store(e.Code) }}))
		memos.wants(firstMemo, `{"body":"b","id":2}`)
		testenv.Eventually(t, "the subscriptions", func() bool { return other.Live() && subscribed.Load() > 0 })

		// One mistake keeps every change out.
		reload("(line 10)", "guard: public", "guard: 'false'", "id > 0", "typo > 0")
		applyMutation(t, s, "edit", "1", `{"id":2,"body":"c"}`)
		memos.wants(firstMemo, `{"body":"c","id":2}`)

		reads, rejected := metric("tidewire_live_selects_total"), metric("tidewire_config_rejected")
		config = reload(`applied="[channels queries]"`, "name: other", "name: renamed", "presence: true", "history: {size: 5}")
		if now := metric("tidewire_config_rejected"); rejected != "1" || now != "0" {
			t.Errorf("tidewire_config_rejected went from %s to %s", rejected, now)
		}
		testenv.Eventually(t, "a removed query, a new subscription", func() bool { return queryError.Load() == wire.CodeQueryUnknown && subscribed.Load() > 1 })
		callAPI(t, "POST", s.url+"/v1/channels/open.1/messages", "backend-key-0123456789", "", `{"data":1}`)
		testenv.Eventually(t, "a message of the new history", func() bool { return offset.Load() == 1 })
		if metric("tidewire_live_selects_total") != reads {
			t.Error("an unchanged query was read again")
		}

		config = reload("applied=[entities]", "id > 0", "id IN (SELECT id FROM shares WHERE who = $actor.id)")
		memos.wants()
		if _, body := tryMutation(t, s, "edit", "2", `{"id":2,"body":"d"}`); !strings.Contains(body, "RECORD_GONE") {
			t.Error(body)
		}
		sql("INSERT INTO shares VALUES (1, 'ann')")
		memos.wants(firstMemo)

		reload("keys=[addr]", "guard: public", "guard: 'false'", "guard: authenticated", "guard: 'false'", "127.0.0.1:0", "127.0.0.1:1")
		testenv.Eventually(t, "the denials", func() bool { return channelError.Load() == wire.CodeTopicForbidden && !memos.q.Live() })
		if got := metric("tidewire_connections_accepted_total") + " " + metric("tidewire_connections") + " " + metric("tidewire_config_pending"); got != "2 2 1" {
			t.Errorf("accepted connections, open connections and pending keys: %s", got)
		}
	})
}
