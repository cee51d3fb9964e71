package relations_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/live/rowcheck"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// In a chat test, the people 1 to 6 are members of workspace 1, which has the channels 1 and 2.
// The people 5 to 7 are members of workspace 2, and 8 of workspace 3. Each of the first six has
// written one message in each channel, and has reacted to the first message.
const chatDDL = `
	CREATE TABLE person (id integer PRIMARY KEY, name text, banned integer NOT NULL DEFAULT 0);
	CREATE TABLE member (workspace_id integer, person_id integer, PRIMARY KEY (workspace_id, person_id));
	CREATE TABLE channel (id integer PRIMARY KEY, workspace_id integer);
	CREATE TABLE message (id integer PRIMARY KEY, channel_id integer REFERENCES channel, author_id integer REFERENCES person, body text);
	CREATE TABLE reaction (id integer PRIMARY KEY, message_id integer REFERENCES message, person_id integer);
	WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 8) INSERT INTO person SELECT i, 'p' || i, 0 FROM n;
	INSERT INTO member SELECT 1, id FROM person WHERE id <= 6;
	INSERT INTO member VALUES (2, 5), (2, 6), (2, 7), (3, 8);
	INSERT INTO channel VALUES (1, 1), (2, 1);
	INSERT INTO message SELECT 10 * c.id + p.id, c.id, p.id, '' FROM channel c, person p WHERE p.id <= 6;
	INSERT INTO reaction SELECT id, 11, id FROM person WHERE id <= 6`

const (
	colleagues = "(SELECT person_id FROM VISIBLE member)"
	channel1   = `{"p":1}`
	channel2   = `{"p":2}`
	// inBoth is a member of the workspaces 1 and 2.
	inBoth = 5
)

func withChat(t *testing.T, o live.Options, test func(t *testing.T, b *board)) {
	t.Parallel()
	aloneWithChat(t, o, test)
}

func aloneWithChat(t *testing.T, o live.Options, test func(t *testing.T, b *board)) {
	aloneOnBoth(t, func(t *testing.T, db *database) {
		db.exec(chatDDL)
		b := newBoard(t, db, o, "person", "member", "channel", "message", "reaction")
		const own = "workspace_id IN (SELECT workspace_id FROM member WHERE person_id = $actor.id)"
		author := query.Include{One: "person", By: "author_id", Columns: []string{"name"}}
		ofChannel := func(name string, include map[string]query.Include) error {
			return b.DeclareOver("message", query.Definition{Name: name, Where: "channel_id = $p", Order: "id", Columns: keyOnly, Include: include}, nil)
		}
		check(t,
			b.DeclareEntity(live.Entity{Name: "member", From: "member", Visible: own}),
			b.DeclareEntity(live.Entity{Name: "channel", From: "channel", Visible: own}),
			b.DeclareEntity(live.Entity{Name: "person", From: "person", Visible: "banned = 0 AND id IN " + colleagues}),
			b.DeclareEntity(live.Entity{Name: "message", From: "message", Visible: "channel_id IN VISIBLE channel"}),
			b.DeclareEntity(live.Entity{Name: "reaction", From: "reaction", Visible: "person_id IN " + colleagues}),
			ofChannel("messages", map[string]query.Include{"author": author}),
			ofChannel("first", map[string]query.Include{"first": {Many: "reaction", By: "message_id", Order: "id", Limit: 2, Columns: keyOnly}}),
			ofChannel("all", map[string]query.Include{"all": {Many: "reaction", By: "message_id", Order: "id", Columns: keyOnly}}),
			ofChannel("counts", map[string]query.Include{"n": {Count: "reaction", By: "message_id"}}),
			b.DeclareOver("channel", query.Definition{Name: "channels"}, nil),
			b.DeclareOver("member", query.Definition{
				Name: "people", Where: "workspace_id = $p", Include: map[string]query.Include{"person": {One: "person", By: "person_id"}},
			}, nil),
		)
		test(t, b)
	})
}

// authors returns the name of each message's author, or a dash if it is hidden.
func authors(en *live.Entry) string {
	var names []string
	for _, r := range rowsOf[struct{ Author *struct{ Name string } }](en) {
		if r.Author == nil {
			names = append(names, "-")
		} else {
			names = append(names, r.Author.Name)
		}
	}
	return strings.Join(names, " ")
}

func (b *board) wantAuthors(en *live.Entry, want string) {
	b.t.Helper()
	b.settle(en)
	if got := authors(en); got != want {
		b.t.Fatalf("authors %q, want %q", got, want)
	}
}

func (b *board) wantShared(want int) {
	b.t.Helper()
	if got := b.Stats().Shared; got != want {
		b.t.Errorf("%d shared results, want %d", got, want)
	}
}

// wantFirstRow checks the first message, without quotes.
func (b *board) wantFirstRow(en *live.Entry, want string) {
	b.t.Helper()
	b.settle(en)
	if got := brief(en); !strings.HasPrefix(got, "["+want) {
		b.t.Fatalf("rows %s, want first %s", got, want)
	}
}

func TestColleaguesShareResultsWhoseIncludesHaveRules(t *testing.T) {
	withChat(t, live.Options{}, func(t *testing.T, b *board) {
		entries := []*live.Entry{b.open("messages", channel1, 1), b.open("people", channel1, 1)}
		for user := 2; user <= 6; user++ {
			tables := b.tablesRead(func() {
				entries = append(entries, b.open("messages", channel1, user), b.open("people", channel1, user))
			})
			if !slices.Equal(tables, []string{"member"}) {
				t.Errorf("user %d has read %v, want only memberships", user, tables)
			}
		}
		b.wantShared(2)

		if got := b.write(entries, "INSERT INTO message VALUES (17, 1, 2, 'new')"); got != (cost{}) {
			t.Errorf("a post has read %+v", got)
		}
		for i := 0; i < len(entries); i += 2 {
			b.wantAuthors(entries[i], "p1 p2 p3 p4 p5 p6 p2")
			if _, resumes := entries[i].Since(1, 0); !resumes || len(b.takeFrames(entries[i])) != 1 {
				t.Errorf("entry %d has no single frame to resume with", i)
			}
		}
	})
}

func TestEachViewerSeesOnlyItsOwnPartOfSharedIncludes(t *testing.T) {
	withChat(t, live.Options{}, func(t *testing.T, b *board) {
		member, both := b.open("messages", channel1, 1), b.open("messages", channel1, inBoth)
		entries := []*live.Entry{member, both}
		b.write(entries, "INSERT INTO message VALUES (17, 1, 7, ''), (18, 1, 8, '')")
		b.wantAuthors(member, "p1 p2 p3 p4 p5 p6 - -")
		b.wantAuthors(both, "p1 p2 p3 p4 p5 p6 p7 -")

		before := member.Version()
		b.write(entries, "UPDATE person SET name = 'secret' WHERE id >= 7")
		b.wantAuthors(both, "p1 p2 p3 p4 p5 p6 secret -")
		if member.Version() != before {
			t.Error("a change of hidden people has made a version")
		}

		// The rule reads a column that the result does not show.
		if got := b.write(entries, "UPDATE person SET banned = 1 WHERE id = 2"); got != (cost{}) {
			t.Errorf("a ban has read %+v", got)
		}
		b.wantAuthors(member, "p1 - p3 p4 p5 p6 - -")
		replayed, resumes := member.Since(before, 0)
		if !resumes || mentions(slices.Concat(replayed, b.takeFrames(member)), "secret") {
			t.Errorf("resuming gives %d frames, %t, or a frame has a hidden name", len(replayed), resumes)
		}

		b.write(entries, "UPDATE person SET name = 'p8' WHERE id = 8; INSERT INTO member VALUES (1, 8); DELETE FROM member WHERE person_id = 3")
		b.wantAuthors(member, "p1 - - p4 p5 p6 - p8")
		if frames := b.takeFrames(member); len(frames) != 1 {
			t.Errorf("one transaction has made %d frames", len(frames))
		}
		b.wantShared(1)
	})
}

func TestSharedIncludeIsRevokedAheadOfASlowRead(t *testing.T) {
	withChat(t, live.Options{}, func(t *testing.T, b *board) {
		b.db.exec("INSERT INTO message VALUES (17, 1, 7, ''), (18, 1, 8, '')")
		both := b.open("messages", channel1, inBoth)
		release := b.holdReads()
		// The shared result waits for this author, and the viewer's new gate for the shared result.
		b.db.exec("INSERT INTO person VALUES (9, 'p9', 0); UPDATE message SET author_id = 9 WHERE id = 18")
		b.awaitHeldRead()
		b.db.exec("UPDATE message SET author_id = 8 WHERE id = 18")
		b.db.exec("UPDATE member SET workspace_id = 3 WHERE workspace_id = 2 AND person_id = 5; UPDATE person SET name = 'secret' WHERE id = 7")
		testenv.Eventually(t, "the revocation", func() bool { return authors(both) == "p1 p2 p3 p4 p5 p6 - -" })
		release()
		b.wantAuthors(both, "p1 p2 p3 p4 p5 p6 - p8")
		if mentions(b.takeFrames(both), "secret") {
			t.Error("a frame has a name from after the revocation")
		}
	})
}

// The shared result waits for an author whom it lacks, so no viewer sees the ban in a version.
func TestIncludedRowThatHidesItselfLeavesAheadOfASlowFetch(t *testing.T) {
	withChat(t, live.Options{}, func(t *testing.T, b *board) {
		member := b.open("messages", channel1, 1)
		release := b.holdReads()
		b.db.exec("INSERT INTO message VALUES (17, 1, 7, ''); UPDATE person SET banned = 1 WHERE id = 2")
		testenv.Eventually(t, "the revocation", func() bool { return authors(member) == "p1 - p3 p4 p5 p6" })
		release()
		b.wantAuthors(member, "p1 - p3 p4 p5 p6 -")
	})
}

// The first fetch gives way to a whole read while its timer still runs. The second must get a
// timer of its own, which here is too long to end.
func TestAnEarlierFetchDoesNotShortenTheWaitForARead(t *testing.T) {
	var turn sync.Mutex // The deadline holds for the whole process.
	aloneWithChat(t, live.Options{}, func(t *testing.T, b *board) {
		turn.Lock()
		defer turn.Unlock()
		author := map[string]query.Include{"author": {One: "person", By: "author_id", Columns: []string{"name"}}}
		check(t, b.DeclareOver("message", query.Definition{Name: "own", Where: "id < 20", Order: "id", Include: author}, nil))
		member := b.open("own", "", 1)
		usual := timing.RevokeAfter.Duration()
		release := b.holdReads()
		b.db.exec("INSERT INTO message VALUES (17, 1, 7, '')")
		b.awaitHeldRead()
		b.db.exec("INSERT INTO member VALUES (2, 1)")
		release()
		b.wantAuthors(member, "p1 p2 p3 p4 p5 p6 p7")
		b.takeFrames(member)

		restore := timing.RevokeAfter.Extend(time.Hour)
		defer restore()
		release = b.holdReads()
		b.db.exec("INSERT INTO message VALUES (18, 1, 8, ''); UPDATE message SET channel_id = NULL WHERE id = 11")
		time.Sleep(2 * usual)
		release()
		b.wantAuthors(member, "p2 p3 p4 p5 p6 p7 -")
		if frames := b.takeFrames(member); len(frames) != 1 {
			t.Errorf("one transaction has made %d frames", len(frames))
		}
	})
}

func TestViewerReadsAloneWhatItsChecksCannotDecide(t *testing.T) {
	reactions := func(from, to, person int) string {
		return fmt.Sprintf("WITH RECURSIVE n(i) AS (SELECT %d UNION ALL SELECT i + 1 FROM n WHERE i < %d) INSERT INTO reaction SELECT i, 11, %d FROM n", from, to, person)
	}
	// A viewer that waits past this deadline for its read shows only the rows that it can decide.
	testenv.Extend(t, timing.RevokeAfter)
	aloneWithChat(t, live.Options{MaxRows: 300}, func(t *testing.T, b *board) {
		first, all, counts := b.open("first", channel1, 1), b.open("all", channel1, 1), b.open("counts", channel1, 1)
		entries := []*live.Entry{first, all, counts}

		b.write(entries, "%s", reactions(-2, -1, 8)) // Spare rows take the place of these.
		b.wantFirstRow(first, "{first:[{id:1},{id:2}],id:11}")
		b.wantFirstRow(counts, "{id:11,n:6}")
		b.wantShared(3)

		// The spare rows run out, and the shared count no longer keeps its rows.
		b.write(entries, "%s", reactions(-250, -3, 8))
		b.wantFirstRow(first, "{first:[{id:1},{id:2}],id:11}")
		b.wantFirstRow(counts, "{id:11,n:6}")
		b.wantShared(1)

		// The shared result fails on rows that the viewer may not see.
		b.write(entries, "%s", reactions(-350, -251, 8))
		b.wantFirstRow(all, "{all:[{id:1},{id:2},{id:3},{id:4},{id:5},{id:6}],id:11}")
		b.wantShared(0)
		for _, en := range entries {
			if frames := b.takeFrames(en); len(frames) > 0 || en.Err() != nil {
				t.Errorf("hidden rows have caused %d frames and the error %v", len(frames), en.Err())
			}
		}

		b.db.exec(fmt.Sprintf("WITH RECURSIVE n(i) AS (SELECT 100 UNION ALL SELECT i + 1 FROM n WHERE i < 100 + %d) INSERT INTO member SELECT 1, i FROM n", sqlinfo.MaxWatchedRows))
		b.wantAuthors(b.open("messages", channel1, 2), "p1 p2 p3 p4 p5 p6")
		b.wantShared(1) // The number of colleagues does not matter.
	})
}

func TestMembershipsAreReadOnceForAllResultsAndRowGuards(t *testing.T) {
	withChat(t, live.Options{}, func(t *testing.T, b *board) {
		guards := b.Engine.RowChecks()
		guards.Configure(10, func(rowcheck.Check) {})
		b.open("messages", channel2, 2)
		b.open("messages", channel1, 1)
		before := b.Stats().Reads
		b.open("messages", channel2, 1)
		guard := must(guards.Acquire(t.Context(), "", rowcheck.Rule{Entity: "channel"}, onlyKey("1"), []byte(claimsOf(1))))
		defer guard.Release()
		if reads := b.Stats().Reads - before; reads != 1 {
			t.Errorf("%d snapshots, want one for the guard's own row", reads)
		}
		// The counts read the memberships of those who have reacted.
		for name, own := range map[string][]string{"channels": {"channel"}, "counts": {"member", "message", "reaction"}} {
			input := map[string]string{"counts": channel1}[name]
			if tables := b.tablesRead(func() { b.open(name, input, 1) }); !slices.Equal(tables, own) {
				t.Errorf("%s has read %v, want %v", name, tables, own)
			}
		}
	})
}

// The memberships in memory lag, but a new result has to show what was committed before.
func TestBorrowedMembershipsAreNeverOutOfDate(t *testing.T) {
	withChat(t, live.Options{}, func(t *testing.T, b *board) {
		b.open("messages", channel2, 2)
		b.open("messages", channel1, 1)
		b.open("messages", channel1, 8)
		for _, step := range []struct {
			sql, query, input string
			actor             int
			want              string
		}{
			{"DELETE FROM member WHERE person_id = 1", "messages", channel2, 1, ""},
			{"INSERT INTO member VALUES (1, 8)", "messages", channel2, 8, "21 22 23 24 25 26"},
			{"DELETE FROM member WHERE person_id = 2", "channels", "", 2, ""},
		} {
			b.feed.Lock()
			resume := sync.OnceFunc(b.feed.Unlock)
			defer resume()
			b.db.exec(step.sql)
			probes, opened := b.Stats().Probes, make(chan *live.Entry, 1)
			go func() {
				opened <- must(b.Acquire(t.Context(), step.query, []byte(step.input), []byte(claimsOf(step.actor))))
			}()
			testenv.Eventually(t, "the wait for the feed", func() bool { return b.Stats().Probes > probes })
			resume()
			en := <-opened
			if got := idsOf(en); got != step.want {
				t.Errorf("after %s, the first rows are %q, want %q", step.sql, got, step.want)
			}
			b.write([]*live.Entry{en}, "UPDATE channel SET workspace_id = 1; INSERT INTO channel SELECT max(id) + 1, 1 FROM channel")
			b.want(en, step.want)
		}
	})
}

// onlyKey is the value of a primary key that has one column.
type onlyKey string

func (k onlyKey) Column(string) (string, bool) { return string(k), true }
