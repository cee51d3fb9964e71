package documents_test

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/testenv"
)

// until returns the messages that come before one with some text.
func (p provider) until(part string) (before string) {
	p.t.Helper()
	for {
		_, message, err := p.conn.Read(p.ctx)
		check(p.t, err)
		if strings.Contains(string(message), part) {
			return before
		}
		before += string(message)
	}
}

// awaitCloseAfter sends a message that the server need not read to its end.
func (p provider) awaitCloseAfter(message string, want websocket.StatusCode) {
	p.t.Helper()
	_ = p.conn.Write(p.ctx, websocket.MessageBinary, []byte(address+message))
	p.awaitClose(want)
}

func TestAFullDocumentIsReadOnlyUnlessTheClientTakesNotices(t *testing.T) {
	a := newWiki(t)
	a.maxBytes = 1 << 10
	n := a.start(tidewire.Options{})
	for parameters, wantReadOnly := range map[string]bool{"": true, "?notices": false} {
		ann := n.dialProvider(parameters)
		ann.write(token("ann"), keystroke(string(insertion(1, strings.Repeat("x", 2000)))))
		// The notice comes first, so that a page knows why it has become read-only.
		ann.await(`{"type":"too-large","maxBytes":1024}`)
		if got := strings.Contains(ann.until(address+rejected), "readonly"); got != wantReadOnly {
			t.Errorf("with the parameters %q, read-only is %v, want %v", parameters, got, wantReadOnly)
		}
	}
}

func TestALargeMessageIsBlamedOnMaxBytesOnlyOnceADocumentIsOpen(t *testing.T) {
	a := newWiki(t)
	a.maxBytes = 1 << 10
	n := a.start(tidewire.Options{})
	large := keystroke(string(insertion(1, strings.Repeat("x", 400_000))))
	n.dialProvider("").awaitCloseAfter(large, 1013)
	n.openProvider("ann").awaitCloseAfter(large, 4413)
	if _, count := a.stored(); count != 0 {
		t.Errorf("the table has %d rows, want none", count)
	}
}

// logWatch is a log that notes whether a message has had some text.
type logWatch struct {
	slog.Handler
	text string
	seen *atomic.Bool
}

func (logWatch) Enabled(context.Context, slog.Level) bool { return true }
func (w logWatch) WithAttrs([]slog.Attr) slog.Handler     { return w }

func (w logWatch) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, w.text) {
		w.seen.Store(true)
	}
	return nil
}

func TestADroppedStatelessMessageIsLogged(t *testing.T) {
	log := logWatch{slog.DiscardHandler, "a stateless message was dropped", new(atomic.Bool)}
	newWiki(t).start(tidewire.Options{Logger: slog.New(log)}).openProvider("ann").write("\x05\x02hi")
	testenv.Eventually(t, "the warning", log.seen.Load)
}

func TestRepeatedRefusalsAreDelayed(t *testing.T) {
	a := newWiki(t)
	a.banned.Store(true)
	n := a.start(tidewire.Options{})
	// Ten are prompt, and one more for each second. A slow machine only makes this take longer.
	began := time.Now()
	for range 11 {
		n.dial("bob", "acme.1").awaitClose(4403)
	}
	if took := time.Since(began); took < 900*time.Millisecond {
		t.Errorf("eleven refusals took %v, want about a second or more", took)
	}
}

func TestAnUnreadableDocumentOpensWhenItsRowIsRepaired(t *testing.T) {
	a := newWiki(t)
	n := a.start(tidewire.Options{ReauthorizeInterval: time.Hour})
	for _, repair := range []string{`DELETE FROM edits`, `UPDATE edits SET data = x'0000'`} {
		a.exec(`INSERT INTO edits (owner, page, data) VALUES ('acme', 1, x'090909')`)
		ann, plain := n.dialProvider("?notices"), n.dialProvider("")
		ann.write(token("ann"))
		ann.await(`"code":4422`)
		plain.write(token("ann"))
		plain.await("not a Yjs update")
		a.exec(repair)
		ann.await(`"code":4205`)
		plain.awaitClose(4205)
	}
	n.openProvider("ann")
}
