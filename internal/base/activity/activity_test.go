package activity_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/base/activity"
)

func TestSlowOperationsAreRecordedAndLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		tracker := activity.New(slog.New(slog.NewTextHandler(&log, nil)), func(error) string { return "ok" })
		for _, took := range []time.Duration{time.Millisecond, time.Second, time.Second} {
			_, op := tracker.Begin(t.Context(), activity.Subject{Kind: activity.Mutation, Name: "pay", Actors: activity.Actor("ann")}, activity.Guard)
			time.Sleep(took)
			leave := op.Enter(activity.Backend)
			time.Sleep(2 * took)
			leave()
			op.End(nil)
		}
		const want = "kind=mutation name=pay actor=ann took=3s outcome=ok guard=1s backend=2s"
		if strings.Count(log.String(), want) != 1 || len(tracker.Finished()) != 2 || len(tracker.Running(0)) != 0 {
			t.Errorf("the records are %+v, and the log is %s", tracker.Finished(), &log)
		}
	})
}

func TestBlockerIsKnownBeforeAnOperationIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := activity.New(slog.New(slog.DiscardHandler), nil)
		go tracker.Watch(t.Context(), func(context.Context) ([]activity.LockWait, error) {
			return []activity.LockWait{{Process: 1, Comment: "/* tidewire query a__b */ ", Blockers: []activity.Blocker{{Process: 7}}}}, nil
		})
		tracker.Begin(t.Context(), activity.Subject{Kind: activity.Query, Name: "a*/b"}, activity.Database)
		time.Sleep(activity.Stuck)
		if stuck := tracker.Running(activity.Stuck); len(stuck) != 1 || len(stuck[0].Blockers) != 1 {
			t.Errorf("Running = %+v, want one with its blocker", stuck)
		}
	})
}

func TestFinishedOperationNamesWhatBlockedItLongest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const longest = 7
		holders := []uint32{6, longest, longest, 8}
		tracker := activity.New(slog.New(slog.DiscardHandler), func(error) string { return "ok" })
		go tracker.Watch(t.Context(), func(context.Context) ([]activity.LockWait, error) {
			holder := holders[0]
			holders = holders[1:]
			return []activity.LockWait{{Process: 1, Blockers: []activity.Blocker{{Process: holder}}}}, nil
		})
		_, op := tracker.Begin(t.Context(), activity.Subject{Kind: activity.Mutation, Name: "pay"}, activity.Lock)
		op.UseProcess(1)
		time.Sleep(4500 * time.Millisecond)
		if running := tracker.Running(0)[0]; running.Blockers[0].Process != 8 {
			t.Errorf("while it runs, got %v, want the present holder", running.Blockers)
		}
		op.End(nil)
		if finished := tracker.Finished()[0]; finished.Blockers[0].Process != longest {
			t.Errorf("at its end, got %v, want process %d", finished.Blockers, longest)
		}
	})
}
