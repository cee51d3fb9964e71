package endpoints

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// withTables returns a service that knows the tables tasks and comments, and the view titles.
func withTables() *Service {
	s := New(Config{Database: feed.NewMemory()})
	known := map[row.Name]*description{{Table: "titles"}: unfollowed(row.Name{Table: "titles"}, "", "")}
	for name, columns := range map[string]string{"tasks": "id team_id seen", "comments": "id task_id"} {
		t := &analysis.Table{Table: &row.Table{Name: row.Name{Schema: "public", Table: name}, Key: []int{0}}}
		for _, column := range strings.Fields(columns) {
			t.Columns = append(t.Columns, row.Column{Name: column, Type: row.Type{Kind: row.Int}})
			t.Profiles = append(t.Profiles, analysis.Profile{IsSearchable: true})
		}
		known[row.Name{Table: name}] = &description{table: t, session: &session{}}
	}
	s.tables.schema.Store(newSchema(row.PostgreSQL, known))
	return s
}

func TestTheLifeOfATicket(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		sql  string
		want time.Duration
	}{
		{"SELECT * FROM tasks", time.Hour},
		{"SELECT * FROM tasks; INSERT INTO comments", time.Hour},
		{"SELECT * FROM tasks; UPDATE tasks SET seen = 1", 5 * time.Minute},
		{"SELECT now()", 5 * time.Minute},
		{"SELECT now() FROM titles", 30 * time.Second},
		{"SELECT anything()", 30 * time.Second},
		{"SELECT * FROM tasks, titles, not_described_yet", 250 * time.Millisecond},
	} {
		d := newDraft(withTables().tables)
		d.add(c.sql, nil)
		if got := d.ticket(ticket{}).expires; got != instant(0).add(c.want) {
			t.Errorf("%s expires after %d µs, want %s", c.sql, got, c.want)
		}
	}
}

// The tables of withTables are known only by their names without a schema.
func TestAJoinWithoutAnIndexNeedsNoDescriptionUnderTheFullName(t *testing.T) {
	t.Parallel()
	s := withTables()
	s.tables.current().table(row.Name{Table: "tasks"}).Profiles[2].IsSearchable = false
	d := newDraft(s.tables)
	d.add("SELECT * FROM tasks JOIN comments ON comments.id = seen WHERE team_id = 1", nil)
	if _, isWhole := d.whole[row.Name{Schema: "public", Table: "comments"}]; !isWhole {
		t.Errorf("the whole tables are %v", d.whole)
	}
}

func TestATableThatWaitsForAnotherIsNoFinding(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]int{
		"SELECT * FROM tasks": 1,
		"SELECT * FROM tasks WHERE team_id IN (SELECT team_id FROM members WHERE id = 1)": 0,
	} {
		s, body := withTables(), fmt.Sprintf(`{"age_ms": 0, "statements": [{"sql": %q}]}`, sql)
		s.Register(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)))
		if got := s.Findings(); len(got) != want {
			t.Errorf("%s has the findings %v", sql, got)
		}
	}
}

// BenchmarkRegister has requests of five statements. mysql2 puts the values into the text, so that
// no plan is used twice.
func BenchmarkRegister(b *testing.B) {
	const sql = `SELECT "tasks"."id", "tasks"."team_id", "tasks"."seen", "c"."data" FROM "tasks"
		LEFT JOIN LATERAL (SELECT coalesce(json_agg(json_build_array("id", "task_id")), '[]'::json) AS "data"
			FROM (SELECT * FROM "comments" WHERE "task_id" = "tasks"."id" ORDER BY "id" LIMIT 3) "n") "c" ON true
		WHERE ("tasks"."team_id" = $1 AND "tasks"."seen" > %d) ORDER BY "tasks"."id" DESC LIMIT 50`
	for name, step := range map[string]int{"cached": 0, "new": 5} {
		b.Run(name, func(b *testing.B) {
			s := withTables()
			for first := 0; b.Loop(); first += step {
				var statements []any
				for i := range 5 {
					statements = append(statements, map[string]any{"sql": fmt.Sprintf(sql, first+i), "params": []int{i}})
				}
				body, _ := json.Marshal(map[string]any{"age_ms": 250, "statements": statements})
				s.Register(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(body)))
			}
		})
	}
}
