package live

import (
	"strconv"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/live/rowcheck"
)

// itemKey implements [rowcheck.Key].
type itemKey int

func (k itemKey) Column(string) (string, bool) { return strconv.Itoa(int(k)), true }

// severedChecks are the checks of the first items, during an outage.
type severedChecks struct {
	*severable
	checks []rowcheck.Check
}

func newSeveredChecks(t *testing.T, count int) severedChecks {
	s := severedChecks{severable: newSeverable(t)}
	s.e.rowChecks.Configure(2*count, func(rowcheck.Check) {})
	if err := s.e.DeclareEntity(Entity{Name: "item", From: "other"}); err != nil {
		t.Fatal(err)
	}
	for id := range count {
		write := put(item(int64(id), 1, 0, ""))
		write.Table.Table = "other"
		s.db.Commit(write)
		check, err := s.e.rowChecks.Acquire(t.Context(), "", rowcheck.Rule{Entity: "item"}, itemKey(id), nil)
		if err != nil {
			t.Fatal(err)
		}
		s.checks = append(s.checks, check)
	}
	s.severed.Store(true)
	s.advance() // It waits until the outage begins.
	return s
}

func (s severedChecks) advance() {
	s.t.Helper()
	if err := s.e.rowChecks.Advance(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
}

func (s severedChecks) remove(id int64) {
	write := del(id)
	write.Table.Table = "other"
	s.db.Commit(write)
}

// visible asks all checks, and returns how many see their rows.
func (s severedChecks) visible() (count int) {
	marks := make([]rowcheck.Mark, len(s.checks))
	s.e.rowChecks.Gather(func() {
		for i, check := range s.checks {
			marks[i] = check.Mark()
		}
	})
	for i, mark := range marks {
		if mark != nil {
			if err := mark.Wait(s.t.Context()); err != nil {
				s.t.Fatal(err)
			}
		}
		if s.checks[i].Verdict(itemKey(i)) == rowcheck.Visible {
			count++
		}
	}
	return count
}

func TestWithoutAFeedMarksOfChecksShareOneRead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const count = 50
		s := newSeveredChecks(t, count)
		pass(time.Second) // The outage's own rereads are over, and the next are a second away.
		for id := range 3 {
			s.remove(int64(id))
			before := s.e.Stats().Reads
			s.advance()
			if got, want := s.visible(), count-id-1; got != want {
				t.Errorf("%d rows are visible, want %d", got, want)
			}
			if reads := s.e.Stats().Reads - before; reads != 1 {
				t.Errorf("%d snapshots were read, want 1", reads)
			}
		}
	})
}

func TestMarksNeedReadsUntilALaterProbeHasComeBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSeveredChecks(t, 1)
		s.reconnect()
		pass(5 * time.Second)
		if s.e.rowChecks.WithoutFeed() || s.checks[0].Mark() == nil {
			t.Error("the outage goes on, or its end alone has made reads needless")
		}
		s.advance()
		pass(time.Second)
		if s.checks[0].Mark() != nil {
			t.Error("a mark needs a read although the feed is back")
		}
	})
}

func TestChecksDoNotAdvanceWithoutTheDatabase(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSeveredChecks(t, 1)
		s.unreadable.Store(true)
		pass(answerLasts)
		if err := s.e.rowChecks.Advance(t.Context()); err == nil {
			t.Error("Advance = nil, want an error")
		}
	})
}
