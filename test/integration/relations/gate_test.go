package relations_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

const project1 = `{"p":1}`

func mentions(frames []live.Frame, text string) bool {
	return slices.ContainsFunc(frames, func(f live.Frame) bool { return bytes.Contains(f.Payload, []byte(text)) })
}

func TestViewersShareOneResult(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		check(t, b.DeclareOver("issue", query.Definition{Name: "total", Where: "project_id = $p", Values: map[string]string{"n": "count(*)"}}, nil))
		entries := []*live.Entry{b.open("board", project1, 1), b.open("total", project1, 1)}
		for user := 2; user <= 8; user++ {
			// The second gate borrows the membership that the first has read.
			for i, name := range []string{"board", "total"} {
				got := b.costOf(func() { entries = append(entries, b.open(name, project1, user)) })
				if want := []cost{{statements: 1, rows: 1}, {}}[i]; got != want {
					t.Errorf("opening %s for user %d read %+v, want %+v", name, user, got, want)
				}
			}
		}
		if s := b.Stats(); s.Entries != 16 || s.Shared != 2 {
			t.Errorf("%d entries share %d results, want 16 and 2", s.Entries, s.Shared)
		}
		b.write(entries, "INSERT INTO issue VALUES (401, 1, 'new', 1)")
		for i, en := range entries {
			frames, want := b.takeFrames(en), []string{`"title":"new"`, `"n":401`}[i%2]
			head := fmt.Sprintf(`{"type":"patch","qid":%q,"version":2,`, en.ID())
			if len(frames) != 1 || !mentions(frames, want) || !mentions(frames, head) {
				t.Errorf("entry %d published %+v, want one frame with %s and %s", i, frames, head, want)
			}
			if again, ok := en.Since(1, 0); !ok || len(again) != 1 || !bytes.Equal(again[0].Payload, frames[0].Payload) {
				t.Errorf("entry %d: Since(1) = %+v, %v, want the published frame", i, again, ok)
			}
			en.Release()
		}
		if s := b.Stats(); s.Entries != 0 || s.Shared != 0 {
			t.Errorf("%d entries and %d shared results are left", s.Entries, s.Shared)
		}
	})
}

func TestClosedGateRevealsNothing(t *testing.T) {
	withBoard(t, live.Options{MaxRows: 401}, func(t *testing.T, b *board) {
		check(t,
			b.DeclareOver("issue", query.Definition{Name: "all", Where: "project_id = $p", Columns: keyOnly}, nil),
			b.DeclareOver("issue", query.Definition{Name: "total", Where: "project_id = $p", Values: map[string]string{"n": "count(*)", "top": "max(id)"}}, nil))
		closed, total := b.open("all", project1, stranger), b.open("total", project1, stranger)
		if shared := b.Stats().Shared; shared != 0 {
			t.Errorf("a stranger has caused %d results to be read", shared)
		}
		member, revoked := b.open("all", project1, 1), b.open("all", project1, 2)
		b.write([]*live.Entry{member, revoked, closed, total}, "INSERT INTO issue VALUES (401, 1, '', 1)")

		// The result outgrows its limit in the commit that revokes one viewer.
		b.db.exec("DELETE FROM member WHERE person_id = 2; INSERT INTO issue VALUES (402, 1, '', 1)")
		testenv.Eventually(t, "the member's error", func() bool { return errors.Is(member.Err(), live.ErrRows) })
		b.want(revoked, "")
		b.want(closed, "")
		b.wantRows(total, "[{n:0,top:null}]")
		for _, en := range []*live.Entry{closed, total} {
			if frames := b.takeFrames(en); len(frames) > 0 || en.Version() != 1 {
				t.Errorf("a stranger is at version %d after %d frames", en.Version(), len(frames))
			}
		}
	})
}

func TestNoFrameOvertakesAGate(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		entries := b.viewers("board", project1, 3)
		member, atOnce, earlier := entries[0], entries[1], entries[2]
		b.write(entries, "UPDATE issue SET title = 'public' WHERE id = 400")
		before := atOnce.Version()

		release := b.holdReads()
		b.db.exec("DELETE FROM member WHERE person_id = 3")
		b.db.exec("UPDATE issue SET title = 'secret' WHERE id = 400; DELETE FROM member WHERE person_id = 2")
		testenv.Eventually(t, "the member's frame", func() bool { return strings.Contains(brief(member), "secret") })
		for _, en := range []*live.Entry{atOnce, earlier} {
			replayed, _ := en.Since(before-1, 0)
			b.await(en, "") // without a read
			if mentions(slices.Concat(replayed, b.takeFrames(en)), "secret") {
				t.Error("a revoked viewer got a later commit")
			}
		}
		release()

		closedAt := atOnce.Version()
		b.write(entries, "UPDATE issue SET title = 'public' WHERE id = 400")
		b.write(entries, "INSERT INTO member VALUES (2, 1)")
		if brief(atOnce) != brief(member) || mentions(b.takeFrames(atOnce), "secret") || atOnce.Version() != closedAt+1 {
			t.Errorf("after the grant: version %d, want %d; rows %s", atOnce.Version(), closedAt+1, brief(atOnce))
		}
		for version := range atOnce.Version() {
			if _, ok := atOnce.Since(version, 0); ok {
				t.Errorf("version %d is from before the gate opened, but needs no snapshot", version)
			}
		}
	})
}

// The shared result lags, because it waits for a person whom it lacks.
func TestGrantShowsNoRowThatWasDeletedBefore(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		member, newcomer := b.open("board", project1, 1), b.open("board", project1, stranger)
		b.write([]*live.Entry{member}, "UPDATE issue SET title = 'secret' WHERE id = 400")
		readsBefore := b.Stats().Reads
		b.people.Lock()
		release := sync.OnceFunc(b.people.Unlock)
		defer release()
		b.db.exec("UPDATE issue SET title = 'public', assignee_id = 99 WHERE id = 400")
		b.db.exec(fmt.Sprintf("INSERT INTO member VALUES (%d, 1)", stranger))
		testenv.Eventually(t, "the fetch", func() bool { return b.Stats().Reads > readsBefore })
		for range 5 { // each lets the gate's read join the feed, if it has not yet
			check(t, b.CatchUp(t.Context()))
		}
		release()
		b.settle(member, newcomer)
		if frames := b.takeFrames(newcomer); mentions(frames, "secret") || brief(newcomer) != brief(member) {
			t.Errorf("the newcomer got %d frames, and has %s", len(frames), brief(newcomer))
		}
	})
}

func TestViewersReadAloneDuringAnOutage(t *testing.T) {
	withBoard(t, live.Options{StaleAfter: 400 * time.Millisecond}, func(t *testing.T, b *board) {
		entries := b.viewers("board", project1, 2)
		member, revoked := entries[0], entries[1]
		func() {
			b.feed.Lock()
			defer b.feed.Unlock()
			b.db.exec("DELETE FROM member WHERE person_id = 2")
			b.db.exec("UPDATE issue SET title = 'secret' WHERE id = 400")
			testenv.Eventually(t, "stale results that equal the database", func() bool {
				return strings.Contains(brief(member), "secret") && idsOf(revoked) == ""
			})
		}()
		testenv.Eventually(t, "sharing after the outage", func() bool { return !member.Stale() && b.Stats().Shared == 1 })
		b.write(entries, "INSERT INTO comment VALUES (1, 400, 10)")
		if mentions(b.takeFrames(revoked), "secret") || !strings.Contains(firstRow(member), `"comments":4`) {
			t.Errorf("the member has %s, and the revoked viewer %s", firstRow(member), brief(revoked))
		}
	})
}

func TestGateWithTooManyRowsIsDecidedByTheDatabase(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		b.db.exec(fmt.Sprintf("INSERT INTO visit SELECT p.id, i.id FROM person p, issue i WHERE p.id <= %d", 1+sqlinfo.MaxWatchedRows/400))
		const visited = "EXISTS (SELECT 1 FROM visit WHERE person_id > $actor.id)"
		check(t, b.DeclareOver("issue", query.Definition{Name: "odd", Where: "project_id = $p", Visible: visited, Limit: 1}, nil))
		b.want(b.open("odd", project1, 1), "1")
		b.want(b.open("odd", project1, 8), "")
		if shared := b.Stats().Shared; shared != 0 {
			t.Errorf("%d shared results, want none", shared)
		}
	})
}

// The shared result has no rule, but the gates' rule may hide a row that leaves its project.
func TestRowThatLeavesTheGatesProjectLeavesWithoutARead(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		member := b.open("board", project1, 1)
		b.holdReads()
		b.db.exec("UPDATE issue SET project_id = 2 WHERE id = 400; UPDATE issue SET assignee_id = 99 WHERE id = 399")
		testenv.Eventually(t, "the revocation", func() bool { return strings.HasPrefix(idsOf(member), "399 ") })
	})
}
