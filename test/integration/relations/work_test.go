package relations_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// maxRowsForAChange is what a new parent, a changed link or a delete may read.
const maxRowsForAChange = 30

func TestWorkFollowsTheChange(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		// The second query has no gate, so its viewers share only the groups of their includes.
		for name, where := range map[string]string{"long": "project_id = $p", "unpinned": "project_id >= $p"} {
			check(t, b.DeclareOver("issue", query.Definition{Name: name, Where: where, Order: "id DESC", Limit: 200, Include: boardIncludes()}, nil))
		}
		const labels = `"labels":[{"id":%d},{"id":%d}]`
		for i, name := range []string{"board", "long", "unpinned"} {
			entries := b.viewers(name, project1, 8)
			id, person := 401+i, 100+i
			for _, step := range []struct {
				sql, want string
				// free means no statement. Only PostgreSQL's foreign keys are trusted.
				free bool
			}{
				{"INSERT INTO issue VALUES (%d, 1, '', 1); INSERT INTO issue_label VALUES (%[1]d, 1), (%[1]d, 3)", fmt.Sprintf(labels, 1, 3), b.db.Engine() == row.PostgreSQL},
				{"UPDATE issue_label SET label_id = 4 WHERE issue_id = %d AND label_id = 3", fmt.Sprintf(labels, 1, 4), true},
				{"DELETE FROM issue_label WHERE issue_id = %d AND label_id = 1; INSERT INTO issue_label VALUES (%[1]d, 6)", fmt.Sprintf(labels, 4, 6), false},
				{"UPDATE issue SET assignee_id = 2 WHERE id = %d", `"assignee":{"id":2`, true},
				{fmt.Sprintf("UPDATE issue SET assignee_id = %d WHERE id = %%d", person), fmt.Sprintf(`"assignee":{"id":%d`, person), false},
				{"INSERT INTO comment VALUES (-%d, %[1]d, 7), (-1000 - %[1]d, %[1]d, 5)", `"minutes":12`, true},
				{"DELETE FROM comment WHERE id = -%d", `"minutes":5`, true},
				{"DELETE FROM comment WHERE issue_id = %d; DELETE FROM issue_label WHERE issue_id = %[1]d; DELETE FROM issue WHERE id = %[1]d", `"id":400`, true},
			} {
				got := b.write(entries, step.sql, id)
				if got.rows > maxRowsForAChange || step.free && got.statements > 0 {
					t.Errorf("%s: %s read %+v", name, step.sql, got)
				}
				for _, en := range entries {
					if frames := len(b.takeFrames(en)); frames != 1 || !strings.Contains(firstRow(en), step.want) {
						t.Fatalf("%s: %s: %d frames lead to %s, want one to %s", name, step.sql, frames, firstRow(en), step.want)
					}
				}
			}
			for _, en := range entries {
				en.Release()
			}
		}
	})
}

// The window has 16 spare rows. From the 13th delete on, every other one leaves too few, and two
// issues are read with their 20 related rows.
func TestDeletesReadOnlyTheRowsThatMoveUp(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		entries := b.viewers("board", project1, 2)
		for deleted := 1; deleted <= 20; deleted++ {
			id, before, want := 401-deleted, b.rows.Load(), int64(0)
			if deleted >= 13 && deleted%2 == 1 {
				want = 22
			}
			// A mark would turn a fetch that rests after slow ones into a whole read.
			b.db.exec(fmt.Sprintf("DELETE FROM comment WHERE issue_id = %d; DELETE FROM issue_label WHERE issue_id = %[1]d; DELETE FROM issue WHERE id = %[1]d", id))
			testenv.Eventually(t, "the refill", func() bool { return b.rows.Load()-before >= want })
			b.settle(entries...)
			if got, shown := b.rows.Load()-before, strings.Fields(idsOf(entries[0])); got != want || shown[19] != fmt.Sprint(id-20) {
				t.Fatalf("delete %d read %d rows, want %d, and led to %s", deleted, got, want, shown)
			}
		}
		if last := string(rowsOf[json.RawMessage](entries[0])[19]); !strings.Contains(last, `"comments":3,"labels":[{"id":2},{"id":4}],"minutes":6`) {
			t.Errorf("a row that has moved up is %s", last)
		}
	})
}

func TestIncludeOfTheActorUnsharesOnlyItself(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		includes := boardIncludes()
		includes["visits"] = query.Include{Count: "visit", By: "issue_id"}
		check(t, b.DeclareOver("issue", query.Definition{Name: "visited", Where: "project_id = $p", Order: "id DESC", Limit: 20, Include: includes}, nil))
		b.db.exec("INSERT INTO visit VALUES (2, 400)")
		entries := []*live.Entry{b.open("visited", project1, 1)}
		got := b.costOf(func() { entries = append(entries, b.open("visited", project1, 2)) })
		if want := int64(1 + 36 + 1); got.rows != want {
			t.Errorf("the second viewer read %d rows, want %d: its membership, the issues and its visit", got.rows, want)
		}
		if got := b.write(entries, "INSERT INTO visit VALUES (1, 399); INSERT INTO comment VALUES (1, 400, 0)"); got.statements > 0 {
			t.Errorf("a visit and a comment read %+v", got)
		}
		for i, want := range []string{"[{4 0} {3 1}]", "[{4 1} {3 0}]"} {
			if got := fmt.Sprint(rowsOf[struct{ Comments, Visits int }](entries[i])[:2]); got != want {
				t.Errorf("user %d sees the comments and visits %s, want %s", i+1, got, want)
			}
		}
	})
}

func TestInsertsIntoALargeIncludedSumNeedNoStatement(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		entries := b.viewers("board", project1, 2)
		before := b.Stats().Selects                                            // unlike the board's count, it leaves out the index of old rows
		b.write(entries, "INSERT INTO comment SELECT -id, 400, 2 FROM person") // more rows than a group keeps
		b.write(entries, "INSERT INTO comment VALUES (0, 400, 10)")
		statements := b.Stats().Selects - before
		got := rowsOf[struct{ Comments, Minutes int }](entries[0])[0]
		if statements > 0 || got.Comments != 404 || got.Minutes != 816 {
			t.Errorf("%d statements led to %+v, want 404 comments of 816 minutes", statements, got)
		}
	})
}
