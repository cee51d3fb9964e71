package relations_test

import (
	"testing"

	"github.com/tidewire/tidewire/internal/testenv/app"
)

// Task 1 leaves all lists of the page, which still shows it while task 2 is on its way to lane 2.
const leaveAndMove = "UPDATE task SET lane = 4 - id WHERE id <= 2"

const hideTask1 = "UPDATE task SET project = 3 WHERE id = 1"

func TestARowWhoseRemovalIsHeldIsRevokedAtOnce(t *testing.T) {
	const move = "UPDATE task SET lane = 2 WHERE id = 2"
	for name, c := range map[string]struct {
		query  string
		held   []string
		revoke string
	}{
		"by its own column":     {"plain", []string{leaveAndMove}, hideTask1},
		"by a membership":       {"plain", []string{leaveAndMove}, "DELETE FROM member WHERE id = 1; INSERT INTO ban VALUES (2, 1, 'ann')"},
		"by its project":        {"plain", []string{leaveAndMove}, "UPDATE project SET team = 3 WHERE id = 1"},
		"after a later removal": {"plain", []string{move, "UPDATE task SET lane = 3 WHERE id = 1"}, hideTask1},
		"in a total":            {"total", []string{leaveAndMove}, hideTask1},
		"behind a limit":        {"first", []string{move + "; INSERT INTO task VALUES (0, 1, 1)"}, hideTask1},
	} {
		t.Run(name, func(t *testing.T) {
			ordinary := "proved"
			if c.query == "total" {
				ordinary = "own"
			}
			onProjects(t, ordinary, func(t *testing.T, l projects) {
				if l.evaluated && c.query != "plain" || l.byTeam && c.query == "total" {
					t.Skip("this result needs a read too, so nothing is held")
				}
				if name == "by its project" && !l.byTeam {
					t.Skip("this rule does not read projects")
				}
				p := l.openBoth(c.query, "counted", 1, 2)
				l.stopReads()
				for _, sql := range c.held {
					check(t, l.Begin(sql).Commit())
					p.want("patch")
				}
				check(t, l.Begin(c.revoke).Commit())
				p.want("settled")
			})
		})
	}
}

func TestAnIncludeOfARowWhoseRemovalIsHeldIsRevokedAtOnce(t *testing.T) {
	onProjects(t, "shared", func(t *testing.T, l projects) {
		p := l.openBoth("annotated", "counted", 1, 2)
		l.stopReads()
		l.Exec(leaveAndMove)
		p.want("patch")
		l.Exec("UPDATE remark SET hidden = 1")
		p.want("settled")
	})
}

// The feed matches the revocation before the list has applied the removal.
func TestARevocationThatOvertakesAHeldRemovalEndsItsWait(t *testing.T) {
	onProjects(t, "own", func(t *testing.T, l projects) {
		if l.evaluated {
			t.Skip("a policy function is called only in a read here")
		}
		p := l.openBoth("policed", "counted", 1, 2)
		l.stopReads()
		l.deciding.Lock()
		l.commitAndAwaitFeed(leaveAndMove + "; INSERT INTO task VALUES (5, 1, 1)")
		l.commitAndAwaitFeed(hideTask1)
		l.deciding.Unlock()
		p.wantOneCommit("patch", "settled")
	})
}

func TestAMoveStaysWholeWhileOthersLoseAccess(t *testing.T) {
	onProjects(t, "shared", func(t *testing.T, l projects) {
		p := l.openWith("counted", 1, 2)
		resume := l.stopReads()
		l.commitAndAwaitFeed(leaveAndMove)
		p.want("patch")
		l.commitAndAwaitFeed("UPDATE task SET lane = 5 WHERE id = 1")
		l.commitAndAwaitFeed("UPDATE task SET project = 5 WHERE id = 4")
		if !l.evaluated {
			l.commitAndAwaitFeed(dismissBob)
		}
		resume()
		p.wantOneCommit("patch", "settled")
	})
}

// The second commit concerns a single list, and yet must not overtake the first.
func TestARowWhoseRemovalIsHeldEntersNoOtherListBefore(t *testing.T) {
	onProjects(t, "negated", func(t *testing.T, l projects) {
		if l.evaluated || l.byTeam {
			t.Skip("the second commit needs a read too")
		}
		p := l.openWith("counted", 1, 2)
		p.askForLane("first", 1, 5, "null")
		p.want("subscribed", "snapshot")
		p.sync()
		l.stopReads()
		l.Exec(leaveAndMove)
		leaves := p.want("patch")[0]
		l.Exec("UPDATE task SET lane = 5 WHERE id = 1")
		if enters := p.want("patch")[0]; enters.Commit <= leaves.Commit {
			t.Errorf("%+v is not held behind %+v", enters, leaves)
		}
	})
}

func TestARowThatIsReplacedByAHiddenOneWaitsForNothing(t *testing.T) {
	onProjects(t, "own", func(t *testing.T, l projects) {
		replace := "DELETE FROM task WHERE id = 1; INSERT INTO task VALUES (1, 3, 1)"
		if l.Kind == app.SQLite {
			replace = "INSERT OR REPLACE INTO task VALUES (1, 3, 1)"
		}
		p := l.openWith("counted", 1, 2)
		l.stopReads()
		check(t, l.Begin(replace+"; UPDATE task SET lane = 2 WHERE id = 2").Commit())
		p.wantOneCommit("patch", "settled")
	})
}
