package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestUpdateCheckSeparatesTheOldRowFromTheNew(t *testing.T) {
	onEachEngine(t, func(t *testing.T, engine string) {
		b := newWriteBed(t, engine, `CREATE TABLE letters (id int PRIMARY KEY, org int, status text, body text UNIQUE);
			CREATE TABLE states (name text PRIMARY KEY); INSERT INTO states VALUES ('sent')`)
		forms := []string{
			`update: status = 'draft', update_check: status = 'sent'`,
			`write: status = 'draft', update_check: status IN (SELECT name FROM states), strict: true`,
		}
		entities, mutations := "entities:\n", "mutations:\n"
		for i, form := range forms {
			entities += fmt.Sprintf("  - {name: e%d, from: letters, visible: org = $actor.org, writable: [org, status, body], %s}\n", i, form)
			mutations += fmt.Sprintf("  - {name: m%d, entity: e%[1]d, guard: public, update: {org: $org, status: $status, body: $body}}\n", i)
		}
		b.node = serve(t, b.config+entities+mutations, nil)
		for i, form := range forms {
			b.sql(`DELETE FROM letters; INSERT INTO letters VALUES (1, 1, 'draft', 'a'), (2, 2, 'draft', 'taken')`)
			for _, step := range [][2]string{
				{`"id":1,"status":"lost"`, "WRITE_FORBIDDEN"},
				{`"id":1,"body":"b"`, "WRITE_FORBIDDEN"},     // the check applies although its column is unchanged
				{`"id":1,"body":"taken"`, "WRITE_FORBIDDEN"}, // and before constraints
				{`"id":1,"status":"sent","org":2`, "WRITE_FORBIDDEN"},
				{`"id":2,"status":"sent"`, "RECORD_GONE"},
				{`"id":1,"status":"sent"`, `"body":"a","id":1,"org":1,"status":"sent"`},
				{`"id":1,"body":"b"`, "WRITE_FORBIDDEN"},
			} {
				if got := b.write(1, fmt.Sprint("m", i), "{"+step[0]+"}"); !strings.Contains(got, step[1]) {
					t.Errorf("%s: %s = %s, want %s", form, step[0], got, step[1])
				}
			}
		}
	})
}
