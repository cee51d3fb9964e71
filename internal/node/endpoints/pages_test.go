package endpoints

import (
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

func TestARefreshRepeatsOnlyActivityBookkeepingAndListedWrites(t *testing.T) {
	t.Parallel()
	for sql, isPaused := range map[string]bool{
		"SELECT * FROM tasks FOR UPDATE":                             false,
		"WITH t AS (SELECT * FROM tasks FOR UPDATE) SELECT * FROM t": false,
		"SET search_path = acme":                                     false,
		"RELEASE SAVEPOINT a":                                        false,
		"":                                                           false,
		`UPDATE users SET last_seen = $1, "updatedAt" = now()`:                     false,
		"DELETE FROM django_session WHERE expire_date < $1":                        false,
		"INSERT INTO sessions VALUES ($1)":                                         false,
		"INSERT INTO v VALUES (1) ON CONFLICT DO UPDATE SET last_seen_at = now()":  false,
		"UPDATE users SET last_login = $1, lastActivity = $1, updated_unix = $2":   false,
		"UPDATE tokens SET last_used_at = $1, expires_at = $2, date_modified = $1": false,
		"INSERT INTO telescope_entries VALUES ($1)":                                false,
		"INSERT INTO pulse_entries VALUES ($1)":                                    false,
		"UPDATE Issue_User SET is_read = true":                                     false,
		"INSERT INTO public.issue_user VALUES (1)":                                 false,
		"DELETE FROM stats.hits":                                                   false,
		"DELETE FROM hits":                                                         false,
		"DELETE FROM shop.hits":                                                    true,
		"UPDATE notices SET read_at = now()":                                       true,
		"UPDATE notices SET seen_at = now(), updated_at = now()":                   true,
		"UPDATE members SET last_read_at = now()":                                  true,
		"UPDATE users SET updated_by = $1":                                         true,
		"UPDATE tasks SET views = views + 1":                                       true,
		"UPDATE tasks SET last_seen_at = now(), (a, b) = (1, 2)":                   true,
		"INSERT INTO training_sessions VALUES ($1)":                                true,
		"DELETE FROM notices WHERE id = $1":                                        true,
		"WITH d AS (DELETE FROM notices RETURNING *) SELECT * FROM d":              true,
		"UPDATE notices SET read = true; SELECT 1":                                 true,
		"CALL mark_read($1)":                                                       true,
	} {
		plan := analysis.Analyze(sql, row.PostgreSQL, func(row.Name) *analysis.Table { return nil })
		d := &draft{actions: plan.Actions}
		if got := len(d.actingWrites([]string{"issue_user", "stats.hits"})) > 0; got != isPaused {
			t.Errorf("%q pauses a page: %v, want %v", sql, got, isPaused)
		}
	}
}

func TestTheFindingPrintsTheLineThatAllowsAllWrites(t *testing.T) {
	t.Parallel()
	writes := []analysis.Action{{Name: row.Name{Table: "views"}}, {Name: row.Name{Schema: "stats", Table: "hits"}}}
	const want = "repeatable_writes: [issue_user, stats.hits, views]"
	if fix := writesFinding(writes, []string{"issue_user"}).Fix; !strings.HasSuffix(fix, want) {
		t.Errorf("the fix is %q, want it to end with %q", fix, want)
	}
}
