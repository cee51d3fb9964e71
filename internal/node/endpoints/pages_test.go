package endpoints

import (
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

func TestARefreshRepeatsOnlyTimesAndSessions(t *testing.T) {
	t.Parallel()
	for sql, isPaused := range map[string]bool{
		"SELECT * FROM tasks FOR UPDATE":                             false,
		"WITH t AS (SELECT * FROM tasks FOR UPDATE) SELECT * FROM t": false,
		"SET search_path = acme":                                     false,
		"RELEASE SAVEPOINT a":                                        false,
		"":                                                           false,
		`UPDATE users SET last_seen = $1, "updatedAt" = now()`:               false,
		"DELETE FROM django_session WHERE expire_date < $1":                  false,
		"INSERT INTO sessions VALUES ($1)":                                   false,
		"INSERT INTO v VALUES (1) ON CONFLICT DO UPDATE SET seen_at = now()": false,
		"UPDATE tasks SET views = views + 1":                                 true,
		"UPDATE tasks SET seen_at = now(), (a, b) = (1, 2)":                  true,
		"INSERT INTO training_sessions VALUES ($1)":                          true,
		"DELETE FROM notices WHERE id = $1":                                  true,
		"WITH d AS (DELETE FROM notices RETURNING *) SELECT * FROM d":        true,
		"UPDATE notices SET read = true; SELECT 1":                           true,
		"CALL mark_read($1)":                                                 true,
	} {
		plan := analysis.Analyze(sql, row.PostgreSQL, func(row.Name) *analysis.Table { return nil })
		d := &draft{schema: &schema{}, actions: plan.Actions}
		if got := d.firstAction() != nil; got != isPaused {
			t.Errorf("%q pauses a page: %v, want %v", sql, got, isPaused)
		}
	}
}
