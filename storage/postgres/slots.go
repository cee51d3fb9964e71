package postgres

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
	logs "github.com/tidewire/tidewire/stream"
)

// A process of a cluster may follow the server with a slot of its own, but the shared feed needs a
// slot too, and comes first. When processes that start together have taken the last one, the next
// leader asks for it in a log. One process then gives up its slot and joins the shared feed.

// The entries of the log of slot requests.
const (
	slotWanted  = "wanted"
	slotGivenUp = "given up"
)

// slotRequestEvery is the time between two requests for a slot.
const slotRequestEvery = 5 * time.Second

var slotRequestsKept = logs.Retention{Count: 16, Age: time.Hour}

// errShare ends the use of a slot of the process's own.
var errShare = errors.New("the server has no replication slot to spare")

func slotRequests(log string) string { return log + "/slots" }

// RunOrShare is [Database.Run] if the server can spare a replication slot, and otherwise
// [Database.RunShared]. It takes a slot only if that leaves one for the shared feed and one for
// other programs. It gives the slot up, and resets the sink, if the shared feed gets none.
func (d *Database) RunOrShare(ctx context.Context, store logs.Store, log string, sink feed.Sink) error {
	return d.runInCluster(ctx, sink, func(r *runner) error {
		err := r.runOwn(ctx, store, log)
		if !errors.Is(err, errShare) {
			return err
		}
		d.log.Info("joining the shared change feed", "reason", err)
		d.sender.Store(0)
		return r.runShared(ctx, store, log)
	})
}

// runOwn follows the server with a temporary slot. It returns errShare if it should not have one.
func (r *runner) runOwn(ctx context.Context, store logs.Store, log string) error {
	own, giveUp := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer giveUp(nil)
	watching.Go(func() {
		if r.d.awaitSlotRequest(own, store, log) {
			giveUp(errShare)
		}
	})
	err := r.run(own, func(ctx context.Context) (established bool, err error) {
		if !r.begun {
			if err := r.d.requireSpareSlot(ctx, store, log); err != nil {
				return false, err
			}
		}
		established, err = r.connection(ctx)
		if sqlState(err) == "53400" { // all slots are in use
			return false, errShare
		}
		return established, err
	})
	if errors.Is(context.Cause(own), errShare) && ctx.Err() == nil {
		return errShare
	}
	return err
}

// requireSpareSlot returns errShare unless the server can spare a slot.
func (d *Database) requireSpareSlot(ctx context.Context, store logs.Store, log string) error {
	lock, err := leaderOf(ctx, store, log)
	if err != nil {
		return err
	}
	now, err := d.slotsNow(ctx, lock)
	if err != nil {
		return err
	}
	kept := 1 // for other programs
	if !now.led {
		kept++
	}
	if now.free <= kept {
		return errShare
	}
	return nil
}

// awaitSlotRequest reports true once this process has promised to give up its slot, and false when
// ctx ends. Requests are repeated, so it may miss some.
func (d *Database) awaitSlotRequest(ctx context.Context, store logs.Store, log string) bool {
	for {
		head, err := store.Head(ctx, slotRequests(log))
		if err == nil && d.answerSlotRequests(ctx, store, log, head.Position) {
			return true
		}
		if !backoff.Sleep(ctx, standbyEvery) {
			return false
		}
	}
}

func (d *Database) answerSlotRequests(ctx context.Context, store logs.Store, log string, after logs.Position) (promised bool) {
	for e, err := range logs.Follow(ctx, store, slotRequests(log), after) {
		if err != nil {
			return false
		}
		if string(e.Data) != slotWanted {
			continue
		}
		// Of all who answer a request, only one can append right behind it.
		behind := logs.Position{Epoch: after.Epoch, Offset: e.Offset}
		_, err := store.Append(ctx, slotRequests(log), []byte(slotGivenUp), logs.AppendOptions{Expect: &behind, Retain: slotRequestsKept})
		if err == nil {
			return true
		}
	}
	return false
}

// slotsState is what the server says about the shared feed.
type slotsState struct {
	led  bool // a leader holds the lock
	free int  // how many more processes could replicate
}

// freeSlotsSQL counts the slots that are free and for which there is a WAL sender.
const freeSlotsSQL = `least(current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots),
	current_setting('max_wal_senders')::int - (SELECT count(*) FROM pg_stat_replication))`

func (d *Database) slotsNow(ctx context.Context, lock string) (slotsState, error) {
	rows, err := d.query(ctx, "SELECT EXISTS ("+leaderSQL("", lock)+"), "+freeSlotsSQL)
	if err != nil {
		return slotsState{}, fmt.Errorf("postgres: replication slots: %w", err)
	}
	free, err := strconv.Atoi(rows[0][1])
	return slotsState{led: rows[0][0] == "t", free: free}, err
}

// requestSlot asks the processes that have a slot of their own for one.
func (l *leader) requestSlot(ctx context.Context) {
	if time.Since(l.requested) < slotRequestEvery {
		return
	}
	if l.requested.IsZero() {
		l.d.log.Warn("the shared change feed waits for a replication slot", "code", CodeSlots, "fix", noSlot.Fix)
	}
	l.requested = time.Now()
	_, _ = l.store.Append(ctx, slotRequests(l.log), []byte(slotWanted), logs.AppendOptions{Retain: slotRequestsKept})
}

// noSlot is the obstacle of a shared feed that has no leader and can get none.
var noSlot = feed.Obstacle{
	Cause: "all replication slots or WAL senders of the server are in use",
	Fix:   "stop a node of an earlier release, drop a slot that nobody needs, or raise max_replication_slots and max_wal_senders",
}
