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

func sortedBoard() query.Definition {
	return query.Definition{
		Name: "sorted", Where: "project_id = $p", Page: query.Page{Size: 4, Max: 8}, Columns: keyOnly,
		Include: map[string]query.Include{
			"assignee": {One: "person", By: "assignee_id"},
			"comments": {Count: "comment", By: "issue_id", Where: "minutes > 1"},
			"longest":  {Max: "comment.minutes", By: "issue_id"},
			"last":     {One: "comment", By: "issue_id", Order: "id DESC"},
			"labels":   {Count: "label", Through: "issue_label (issue_id, label_id)"},
			"visits":   {Count: "visit", By: "issue_id"},
		},
		Orders: map[string]string{
			"assignee": "assignee.name NULLS LAST", "comments": "comments DESC", "longest": "longest DESC NULLS FIRST, id DESC",
			"last": "last.minutes NULLS FIRST", "labels": "labels, comments DESC", "visits": "visits DESC",
		},
	}
}

// sortedBoardSQL has the same orders, for user 1.
var sortedBoardSQL = map[string]string{
	"assignee": "(SELECT name FROM person p WHERE p.id = i.assignee_id) NULLS LAST, id",
	"comments": "(SELECT count(*) FROM comment c WHERE c.issue_id = i.id AND minutes > 1) DESC, id",
	"longest":  "(SELECT max(minutes) FROM comment c WHERE c.issue_id = i.id) DESC NULLS FIRST, id DESC",
	"last":     "(SELECT minutes FROM comment c WHERE c.issue_id = i.id ORDER BY c.id DESC LIMIT 1) NULLS FIRST, id",
	"labels": "(SELECT count(*) FROM issue_label l WHERE l.issue_id = i.id), " +
		"(SELECT count(*) FROM comment c WHERE c.issue_id = i.id AND minutes > 1) DESC, id",
	"visits": "(SELECT count(*) FROM visit v WHERE v.issue_id = i.id AND v.person_id = 1) DESC, id",
}

// cursorOf returns the cursor of a result's last row, as a client makes it from the shape.
func cursorOf(en *live.Entry) map[string]any {
	rows := rowsOf[map[string]any](en)
	shape, _ := en.Shape()
	cursor := map[string]any{}
	for _, key := range shape.Order.Keys {
		last, name := rows[len(rows)-1], key.Column
		if key.Include != "" {
			last, _ = last[key.Include].(map[string]any)
			name = strings.TrimPrefix(name, key.Include+".")
		}
		cursor[key.Column] = last[name]
	}
	return cursor
}

func TestOrderByAnIncludeEqualsTheDatabase(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		const issues = 12
		rng := testenv.NewRand(testenv.Seed(t), 1)
		b.db.exec(fmt.Sprint("UPDATE issue SET project_id = 2 WHERE id > ", issues))
		check(t, b.DeclareOver("issue", sortedBoard(), nil))
		keys := &row.Table{Engine: b.db.Engine(), Columns: b.db.table("issue").Columns[:1]}
		want := func(order string) []string {
			return strings.Fields(ids(b.db.rows(keys, query.Statement{SQL: "SELECT id FROM issue i WHERE project_id = 1 ORDER BY " + sortedBoardSQL[order]})))
		}
		first := map[string]*live.Entry{}
		for order := range sortedBoardSQL {
			first[order] = b.open("sorted", fmt.Sprintf(`{"p":1,"order":%q}`, order), 1)
		}
		for step := range testenv.Size(6, 30) {
			issue, n := 1+rng.IntN(issues+1), 1+rng.IntN(5)
			b.db.exec(fmt.Sprintf([]string{
				"INSERT INTO comment VALUES (5000 + %[3]d, %[1]d, %[2]d)",
				"DELETE FROM comment WHERE issue_id = %[1]d AND minutes <= %[2]d AND %[3]d >= 0",
				"UPDATE person SET name = 'n%[3]d' WHERE id = %[2]d AND %[1]d > 0",
				"UPDATE issue SET assignee_id = nullif(%[2]d, 5), title = '%[3]d' WHERE id = %[1]d",
				"DELETE FROM issue_label WHERE issue_id = %[1]d AND label_id <= %[2]d AND %[3]d >= 0",
				"INSERT INTO visit VALUES (1 + %[2]d %% 2, %[1]d + 0 * %[3]d) ON CONFLICT DO NOTHING",
				"UPDATE issue SET project_id = 1 + %[2]d / 5, title = '%[3]d' WHERE id = %[1]d",
				"UPDATE comment SET issue_id = %[1]d WHERE id = 3 * %[2]d + 1 + %[3]d %% 3",
			}[step%8], issue, n, step))
			for order, en := range first {
				b.want(en, strings.Join(want(order)[:5], " "))
			}
		}
		for order, en := range first {
			all := strings.Fields(idsOf(en))
			for len(rowsOf[any](en)) == 5 {
				en = b.open("sorted", string(must(json.Marshal(map[string]any{"p": 1, "order": order, "from": cursorOf(en)}))), 1)
				all = append(all, strings.Fields(idsOf(en))[1:]...)
			}
			if got := fmt.Sprint(all); got != fmt.Sprint(want(order)) {
				t.Errorf("the pages by %s are %s, want %s", order, got, want(order))
			}
		}
	})
}

func TestOrderByAnIncludeIsReadOnlyForItsOwnRows(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		b.db.exec("UPDATE issue SET project_id = 2 WHERE id > 12")
		def := query.Definition{Name: "busy", Where: "project_id = $p", Order: "comments DESC", Limit: 1, Include: boardIncludes()}
		check(t, b.DeclareOver("issue", def, nil))
		entries := b.viewers("busy", project1, 3)
		if got := b.write(entries, "INSERT INTO comment VALUES (1, 400, 1); UPDATE comment SET minutes = 9 WHERE issue_id = 1"); got.statements > 0 {
			t.Errorf("a comment in another project and an edit read %+v", got)
		}
		b.write(entries, "INSERT INTO comment VALUES (2, 7, 1)")
		if b.want(entries[2], "7"); b.Stats().Shared != 1 {
			t.Errorf("%d shared results, want 1", b.Stats().Shared)
		}
	})
}

func TestOrderByAnIncludeSaysWhatIsWrong(t *testing.T) {
	withBoard(t, live.Options{}, func(t *testing.T, b *board) {
		includes := boardIncludes()
		includes["teaser"] = query.Include{One: "person", By: "assignee_id", Columns: keyOnly}
		for order, want := range map[string]string{
			"labels":       "include labels has several rows",
			"minutes":      "include minutes is a sum",
			"assignee":     "write assignee.column",
			"comments.id":  "write comments",
			"assignee.nme": `has no column "nme"`,
			"teaser.name":  `does not show column "name"`,
		} {
			b.outcome(query.Definition{Entity: "issue", Order: order, Include: includes}, "", want)
		}
	})
}
