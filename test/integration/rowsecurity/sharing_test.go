package rowsecurity_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/storage/postgres"
)

// The users 1 and 2 are members of a tenant, and 3 is not.
func TestMembersShareAResultUnderTranslatedPolicies(t *testing.T) {
	t.Parallel()
	for name, policy := range map[string]string{
		"in":        "USING (thread IN (SELECT id FROM threads))",
		"exists":    "USING (EXISTS (SELECT FROM threads t WHERE t.id = thread))",
		"signed in": "TO authenticated USING (thread IN (SELECT id FROM threads))",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, forum+`UPDATE members SET tenant = 1 WHERE id = 2;
				DROP POLICY p ON threads; DROP POLICY p ON messages;
				CREATE POLICY p ON threads TO authenticated USING (tenant IN (SELECT m.tenant FROM members m WHERE m.who = auth.uid()));
				CREATE POLICY p ON messages `+policy)
			quiet := slog.New(slog.DiscardHandler)
			db := must(postgres.Open(t.Context(), postgres.Options{URL: d.url, Logger: quiet}))
			t.Cleanup(db.Close)
			e := live.New(live.Options{Database: db, Logger: quiet})
			check(e.DeclareEntity(live.Entity{Name: "thread", From: "threads", RowSecurity: true}))
			check(e.DeclareEntity(live.Entity{Name: "message", From: "messages", RowSecurity: true}))
			include := map[string]query.Include{"messages": {Many: "message", By: "thread", Columns: []string{}}}
			check(e.DeclareOver("thread", query.Definition{Name: "threads", Where: "tenant = $t", Include: include}, nil))
			stopped := make(chan error)
			go func() { stopped <- e.Run(t.Context()) }()
			t.Cleanup(func() { <-stopped })

			for user := 1; user <= 3; user++ {
				en := must(e.Acquire(t.Context(), "threads", json.RawMessage(`{"t":1}`), fmt.Appendf(nil, `{"id":%q}`, uuid(user))))
				rows := string(en.Snapshot().Payload)
				if sees := strings.Contains(rows, `"messages":[{"id":11},{"id":12}]`); sees != (user < 3) {
					t.Errorf("user %d has %s", user, rows)
				}
			}
			if shared := e.Stats().Shared; shared != 1 {
				t.Errorf("%d shared results, want 1", shared)
			}
		})
	}
}
