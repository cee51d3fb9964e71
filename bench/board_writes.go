package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// recentIssues is how many of a project's newest issues the writes choose from.
const recentIssues = 40

// writeKind is one kind of transaction of the issue tracker.
type writeKind struct {
	name    string
	percent int // of the mix
	// statements returns the transaction. It stores stamp in an issue that the project's board
	// shows.
	statements func(w *boardWriter, project int, stamp int64) []statement
}

var writeKinds = []writeKind{
	{"comment", 30, (*boardWriter).comment},
	{"edit", 20, (*boardWriter).edit},
	{"issue", 15, (*boardWriter).newIssue},
	{"label", 12, (*boardWriter).swapLabel},
	{"reassign", 10, (*boardWriter).reassign},
	{"close", 6, (*boardWriter).closeIssue},
	{"delete", 3, (*boardWriter).deleteIssue},
	{"member", 3, (*boardWriter).moveViewer},
	{"rename", 1, (*boardWriter).rename},
}

// boardWriter makes the transactions of the issue tracker. It remembers what it needs of the data
// of boardSchema, so that it never reads. Every writer makes the same sequence.
type boardWriter struct {
	random  *rand.Rand
	viewers [][]int // the users who view each project; the projects with viewers come first
	deck    []string
	// hidesClosed means that an issue leaves its board when it is closed.
	hidesClosed bool

	issues      [][]int     // of each project, oldest first
	labelSwaps  map[int]int // by issue
	nextIssue   int
	nextComment int
}

// newBoardWriter returns a writer for the projects that an audience views.
func newBoardWriter(a *audience) *boardWriter {
	var viewers [][]int
	for _, v := range a.viewers {
		if v.project == len(viewers) {
			viewers = append(viewers, nil)
		}
		viewers[v.project] = append(viewers[v.project], v.user)
	}
	return newBoardWriterOf(projects, viewers)
}

func newBoardWriterOf(projects int, viewers [][]int) *boardWriter {
	w := &boardWriter{
		random:      rand.New(rand.NewPCG(1, 2)),
		viewers:     viewers,
		issues:      make([][]int, projects),
		labelSwaps:  map[int]int{},
		nextIssue:   projects * issuesPerProject,
		nextComment: 1_000_000,
	}
	for id := range w.nextIssue {
		w.issues[id%projects] = append(w.issues[id%projects], id)
	}
	return w
}

// next returns a transaction on a random project. The kind is a name of writeKinds, or "mix".
func (w *boardWriter) next(kind string, stamp func(project int) int64) ([]statement, error) {
	if kind == "mix" {
		kind = w.drawKind()
	}
	i := slices.IndexFunc(writeKinds, func(k writeKind) bool { return k.name == kind })
	if i < 0 {
		return nil, fmt.Errorf("no kind of write is named %q", kind)
	}
	project := w.random.IntN(len(w.viewers))
	return writeKinds[i].statements(w, project, stamp(project)), nil
}

// drawKind deals from a shuffled deck of 100, so that even a short run has the shares of the mix.
func (w *boardWriter) drawKind() string {
	if len(w.deck) == 0 {
		for _, k := range writeKinds {
			w.deck = append(w.deck, slices.Repeat([]string{k.name}, k.percent)...)
		}
		w.random.Shuffle(len(w.deck), func(i, j int) { w.deck[i], w.deck[j] = w.deck[j], w.deck[i] })
	}
	kind := w.deck[0]
	w.deck = w.deck[1:]
	return kind
}

func (w *boardWriter) recentIssue(project int) int {
	ids := w.issues[project]
	return ids[len(ids)-1-w.random.IntN(recentIssues)]
}

func (w *boardWriter) assignee(project int) int {
	return project + len(w.issues)*w.random.IntN(assignees)
}

func (w *boardWriter) title() string { return fmt.Sprintf("Fix topic%d", w.random.IntN(searchTerms)) }

// label returns the first (n = 0) or second label of an issue, or the one that it gets next.
func (w *boardWriter) label(issue, n int) int {
	return (issue/len(w.issues) + w.labelSwaps[issue] + n) % labels
}

func setStamp(issue int, stamp int64) statement {
	return sqlOf(`UPDATE issue SET stamp = $1 WHERE id = $2`, stamp, issue)
}

func (w *boardWriter) comment(project int, stamp int64) []statement {
	issue := w.recentIssue(project)
	w.nextComment++
	return []statement{
		sqlOf(`INSERT INTO comment VALUES ($1, $2, 'A comment of a few words')`, w.nextComment, issue),
		setStamp(issue, stamp),
	}
}

func (w *boardWriter) edit(project int, stamp int64) []statement {
	return []statement{sqlOf(`UPDATE issue SET title = $1, stamp = $2 WHERE id = $3`, w.title(), stamp, w.recentIssue(project))}
}

func (w *boardWriter) newIssue(project int, stamp int64) []statement {
	issue := w.nextIssue
	w.nextIssue++
	w.issues[project] = append(w.issues[project], issue)
	return []statement{
		sqlOf(`INSERT INTO issue VALUES ($1, $2, $3, $4, 'open', 1, $5, $6, $7)`,
			issue, project, w.title(), issueBody, w.assignee(project), w.assignee(project), stamp),
		sqlOf(`INSERT INTO issue_label VALUES ($1, $2), ($1, $3)`, issue, w.label(issue, 0), w.label(issue, 1)),
	}
}

func (w *boardWriter) swapLabel(project int, stamp int64) []statement {
	issue := w.recentIssue(project)
	removed, added := w.label(issue, 0), w.label(issue, 2)
	w.labelSwaps[issue]++
	return []statement{
		sqlOf(`DELETE FROM issue_label WHERE issue_id = $1 AND label_id = $2`, issue, removed),
		sqlOf(`INSERT INTO issue_label VALUES ($1, $2)`, issue, added),
		setStamp(issue, stamp),
	}
}

func (w *boardWriter) reassign(project int, stamp int64) []statement {
	return []statement{sqlOf(`UPDATE issue SET assignee_id = $1, stamp = $2 WHERE id = $3`, w.assignee(project), stamp, w.recentIssue(project))}
}

func (w *boardWriter) closeIssue(project int, stamp int64) []statement {
	if w.hidesClosed {
		return []statement{
			sqlOf(`UPDATE issue SET state = 'closed' WHERE id = $1`, w.takeIssue(project)),
			setStamp(w.recentIssue(project), stamp),
		}
	}
	return []statement{sqlOf(`UPDATE issue SET state = 'closed', stamp = $1 WHERE id = $2`, stamp, w.recentIssue(project))}
}

// takeIssue returns a recent issue, which no later write chooses.
func (w *boardWriter) takeIssue(project int) int {
	issue := w.recentIssue(project)
	w.issues[project] = slices.DeleteFunc(w.issues[project], func(id int) bool { return id == issue })
	return issue
}

func (w *boardWriter) deleteIssue(project int, stamp int64) []statement {
	issue := w.takeIssue(project)
	return []statement{
		sqlOf(`DELETE FROM comment WHERE issue_id = $1`, issue),
		sqlOf(`DELETE FROM issue_label WHERE issue_id = $1`, issue),
		sqlOf(`DELETE FROM issue WHERE id = $1`, issue),
		setStamp(w.recentIssue(project), stamp),
	}
}

// moveViewer makes a viewer of the project leave one of their other projects and join another.
func (w *boardWriter) moveViewer(project int, stamp int64) []statement {
	user := w.viewers[project][w.random.IntN(len(w.viewers[project]))]
	return []statement{
		// MySQL lets a DELETE read its own table only in a derived table.
		sqlOf(`DELETE FROM member WHERE person_id = $1 AND project_id =
			(SELECT id FROM (SELECT min(project_id) AS id FROM member WHERE person_id = $1 AND project_id <> $2) lowest)`, user, project),
		sqlOf(`INSERT INTO member VALUES ($1, $2) ON CONFLICT DO NOTHING`, user, w.random.IntN(len(w.issues))),
		setStamp(w.recentIssue(project), stamp),
	}
}

// rename changes the name of one of the project's assignees.
func (w *boardWriter) rename(project int, stamp int64) []statement {
	return []statement{
		sqlOf(`UPDATE person SET name = $1 WHERE id = $2`, fmt.Sprintf("Person %d", w.random.Uint32()), w.assignee(project)),
		setStamp(w.recentIssue(project), stamp),
	}
}
