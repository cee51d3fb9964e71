package client_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/client"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/wire"
)

// windows has a live window with the rows 1 and 2, and the next one, which has offered those rows
// and has no answer yet. The test answers in place of the server.
type windows struct {
	t       *testing.T
	running *running
	server  *queryServer // has the rows 1 and 2
	conn    *fakeConn
	next    *client.LiveQuery
}

func withWindows(t *testing.T, test func(w *windows)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		w := &windows{t: t, server: serveQuery(f)}
		w.server.put(1, "a", 0)
		w.server.put(2, "a", 1)
		w.server.mute = true
		w.running = f.run(f.options())
		defer f.end(w.running)
		follow(t, w.running, map[string]any{"limit": 2}, client.QueryOptions{})
		pass(0)
		w.conn = f.conn(0)
		w.answer("1", fmt.Sprintf(`"rows":[%s,%s]`, object(1, "a"), object(2, "a")))
		w.next = follow(t, w.running, map[string]any{"limit": 4}, client.QueryOptions{})
		pass(0)
		if asked := w.requests(); len(asked) != 1 || asked[0].Have == "" {
			t.Fatalf("requests %+v, want one with an offer", asked)
		}
		test(w)
	})
}

// answer sends a snapshot of the rows 1 and 2, in the order and form that members give them.
func (w *windows) answer(sid, members string) {
	w.conn.say(fmt.Sprintf(`{"type":"subscribed","sid":%q,"qid":%[1]q,"shape":{"page":{"size":2,"max":8}}}`, sid))
	w.conn.say(fmt.Sprintf(`{"type":"snapshot","qid":%q,"version":1,"epoch":"e","key":["id"],%s,"sum":%q}`, sid, members, w.server.sum()))
	pass(0)
}

// requests returns those of the next window.
func (w *windows) requests() (asked []command) {
	for _, c := range w.conn.commands(wire.TypeSubscribe) {
		if c.SID == "2" {
			asked = append(asked, c)
		}
	}
	return asked
}

func TestAnOfferIsKeptUntilItIsAnswered(t *testing.T) {
	withWindows(t, func(w *windows) {
		follow(w.t, w.running, map[string]any{"reverse": true}, client.QueryOptions{})
		pass(0)
		w.answer("3", fmt.Sprintf(`"rows":[%s,%s]`, object(2, "a"), object(1, "a")))
		pass(31 * time.Second)
		asked := w.requests()
		if len(asked) < 2 || asked[1].Have != "" {
			w.t.Errorf("requests %+v, want a second one without an offer", asked)
		}
		w.answer("2", fmt.Sprintf(`"items":[[0,2]],"orderSum":"%016x"`, row.Checksum([]byte(asked[0].Have))))
		w.server.holds(w.next)
	})
}

func TestItemsInAnotherOrderAreRejected(t *testing.T) {
	withWindows(t, func(w *windows) {
		if !w.requests()[0].OrderSum {
			w.t.Error("the client did not ask for orderSum")
		}
		// The result has the rows that were offered, in their order.
		orderSum := fmt.Sprintf(`"orderSum":"%016x"`, row.Checksum([]byte(w.requests()[0].Have)))
		w.answer("2", `"items":[[1,1],[0,1]],`+orderSum)
		asked := w.requests()
		if w.next.Live() || len(asked) != 2 || asked[1].Since == nil || asked[1].Have != "" {
			w.t.Errorf("live %v after the requests %+v, want a second one for all rows", w.next.Live(), asked)
		}
	})
}

func TestItemsInTheRightOrderAreAccepted(t *testing.T) {
	withWindows(t, func(w *windows) {
		w.answer("2", fmt.Sprintf(`"items":[[0,2]],"orderSum":"%016x"`, row.Checksum([]byte(w.requests()[0].Have))))
		w.server.holds(w.next)
	})
}
