package choice

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// receiver counts the lists that have to wait or to be read.
type receiver struct {
	Receiver
	waits, reads int
}

func (r *receiver) Wait(*List)          { r.waits++ }
func (r *receiver) Outdate(*List, bool) { r.reads++ }

// busyRouter returns a router whose one list waits for the running round.
func busyRouter() (r *Router, out *receiver, done <-chan struct{}) {
	list := &List{}
	out = &receiver{}
	r = &Router{out: out, directory: directory{lists: map[*List]struct{}{list: {}}}}
	r.collecting()
	r.Begin()
	return r, out, r.Await(list)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestListWaitsForTheNextRoundOnlyIfItsOwnWasDisturbed(t *testing.T) {
	t.Parallel()
	for waits, disturbed := range []bool{false, true} {
		r, out, done := busyRouter()
		r.collecting()
		if disturbed {
			r.disturb()
		}
		release := r.End(false)
		if isClosed(done) {
			t.Error("the list goes on before its jobs are queued")
		}
		release()
		if !isClosed(done) || out.waits != waits || out.reads > 0 {
			t.Errorf("disturbed %t: released %t, with %+v", disturbed, isClosed(done), out)
		}
	}
}

func TestFailedRoundHasAllListsRead(t *testing.T) {
	t.Parallel()
	r, out, done := busyRouter()
	r.End(true)()
	if out.reads != 1 || r.Busy() || !isClosed(done) {
		t.Errorf("%d reads; busy %t; released %t", out.reads, r.Busy(), isClosed(done))
	}
}

func TestRoundStopsGrowingAtItsBound(t *testing.T) {
	t.Parallel()
	id := row.Column{Name: "id", Type: row.Type{Kind: row.Int}}
	table := &row.Table{Name: row.Name{Schema: "public", Table: "message"}, Key: []int{0}, Columns: []row.Column{id}}
	q, err := query.Compile(query.Definition{Name: "newest", From: "message"}, table)
	if err != nil {
		t.Fatal(err)
	}
	r := &Router{}
	for key := range int64(maxRows + 100) {
		r.collecting().addRow(q, row.Row{row.IntValue(key)})
	}
	r.takeWaiting(row.IntValue(1)) // Rows are lost by now, so a delete must not make the round fit.
	if !r.next.overflows() || len(r.next.rows) != maxRows+1 {
		t.Errorf("the round has %d rows", len(r.next.rows))
	}
}
