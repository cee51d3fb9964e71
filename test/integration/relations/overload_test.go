package relations_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// overloadable is an engine over the tenants' tables whose feed can be kept waiting for a worker.
type overloadable struct {
	*board
	slow    sync.Mutex // locked: the frames of the query noise take for ever
	entries []*live.Entry
	noise   int
}

func newOverloadable(t *testing.T, db *database) *overloadable {
	db.exec(tenantDDL + "; CREATE TABLE ban (id integer PRIMARY KEY, channel_id integer)")
	for _, name := range []string{"person", "member", "channel", "joined", "message", "mention", "n", "ban"} {
		db.table(name)
	}
	o := &overloadable{board: &board{engine: &engine{t: t}, db: db}}
	o.Engine = run(t, live.Options{
		Database: db.Database, StaleAfter: 600 * time.Millisecond, Pending: 1, Workers: 3, Debounce: time.Millisecond,
		Publish: func(en *live.Entry, _ live.Frame) {
			if en.Query().Definition.Name == "noise" {
				o.slow.Lock()
				defer o.slow.Unlock()
			}
		},
	})
	for table, rule := range tenantRules {
		check(t, o.DeclareEntity(live.Entity{Name: table, From: table, Visible: rule}))
	}
	unbanned := query.Definition{Name: "unbanned", Entity: "channel", Visible: "NOT EXISTS (SELECT 1 FROM ban WHERE channel_id = channel.id)"}
	for _, def := range append(tenantQueries(), unbanned) {
		check(t, o.DeclareOver(def.Entity, def, nil))
	}
	check(t, o.Declare(query.Definition{Name: "noise", From: "n", Where: "i < 0"}))
	o.entries = append(o.screens(), o.open("noise", "", 1))
	return o
}

// overload stops the feed inside a commit, until release is called. A machine that stalls may cause
// an ordinary outage first, which has to end before an overload can begin. stopped is called in
// each attempt, when the feed stands still and the engine has probably not noticed.
func (o *overloadable) overload(stopped func()) (release func()) {
	release = func() {}
	o.t.Cleanup(func() { release() })
	testenv.Eventually(o.t, "an overload", func() bool {
		release()
		testenv.Eventually(o.t, "a current feed", func() bool { return !o.Stats().Outage })
		o.settle(o.entries...)
		o.slow.Lock()
		release = sync.OnceFunc(o.slow.Unlock)
		held := o.Stats().Held
		o.makeNoiseUntil("a feed that waits", func(s live.Stats) bool { return s.Held > held })
		stopped()
		o.makeNoiseUntil("an outage", func(s live.Stats) bool { return s.Outage })
		return o.Stats().Overloaded
	})
	return release
}

func (o *overloadable) makeNoiseUntil(what string, reached func(live.Stats) bool) {
	testenv.Eventually(o.t, what, func() bool {
		o.noise--
		o.db.exec(fmt.Sprintf("INSERT INTO n VALUES (%d)", o.noise))
		return reached(o.Stats())
	})
}

// Openings pile up while a node falls behind. Each of them would otherwise get a copy of its own,
// which is read again and again until the overload has ended.
func TestOverloadedNodeDelaysOpeningsInProgress(t *testing.T) {
	testenv.Rare(t)
	testenv.Extend(t, timing.FeedSilence)
	aloneOnBoth(t, func(t *testing.T, db *database) {
		o := newOverloadable(t, db)
		var openings sync.WaitGroup
		actor := 100
		release := o.overload(func() {
			actor++
			claims := []byte(claimsOf(actor))
			openings.Go(func() {
				if _, err := o.Acquire(t.Context(), "messages", nil, claims); err != nil {
					t.Error(err)
				}
			})
		})
		awaitPasses := func() live.Stats {
			selects := o.Stats().Selects
			testenv.Eventually(t, "several passes", func() bool { return o.Stats().Selects > selects+40 })
			return o.Stats()
		}
		before := awaitPasses()
		if reads := awaitPasses().Reads - before.Reads; reads > 0 {
			t.Errorf("%d reads during the overload", reads)
		}
		release()
		openings.Wait()
	})
}

func TestOverloadedNodeKeepsSharingAndRevokes(t *testing.T) {
	testenv.Extend(t, timing.FeedSilence)
	aloneOnBoth(t, func(t *testing.T, db *database) {
		o := newOverloadable(t, db)
		stays, leaves := o.open("messages", "", 1), o.open("sidebar", "", 4)
		inbox, newest, unbanned := o.open("inbox", "", 2), o.open("newest", "", 1), o.open("unbanned", "", 1)
		o.entries = append(o.entries, unbanned)
		release := o.overload(func() {})

		db.exec("INSERT INTO message VALUES (131, 1, 1); INSERT INTO joined VALUES (2, 1, 0)")
		before := o.Stats()
		testenv.Eventually(t, "several passes", func() bool { return o.Stats().Selects > before.Selects+40 })
		if now := o.Stats(); now.Reads != before.Reads || now.Shared != 1 || !stays.Stale() {
			t.Errorf("%d reads, %d shared results, stale: %t", now.Reads-before.Reads, now.Shared, stays.Stale())
		}
		brieflyPatient, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		if _, err := o.Acquire(brieflyPatient, "messages", nil, []byte(claimsOf(1))); err == nil {
			t.Error("a new subscriber has got a stale result")
		}

		// Each kind of row that a rule reads revokes while the feed stands still.
		db.exec("UPDATE message SET channel_id = 4 WHERE id IN (202, 330); INSERT INTO ban VALUES (1, 2)")
		o.await(newest, "329 328 327")
		o.await(unbanned, "1 3")
		testenv.Eventually(t, "the moved message", func() bool { return strings.Contains(brief(inbox), "message:null") })
		db.exec("DELETE FROM member WHERE person_id = 4")
		o.await(leaves, "")
		db.exec("DELETE FROM member WHERE person_id = 3")
		testenv.Eventually(t, "the hidden author", func() bool { return authors(stays) == "p1 - p2 p1" })

		release()
		testenv.Eventually(t, "the recovery", func() bool { return !stays.Stale() && o.Stats().Shared == 1 })
		o.want(o.open("sidebar", "", 1), "1 2 3")
	})
}
