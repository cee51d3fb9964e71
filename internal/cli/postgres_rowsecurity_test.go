package cli

import (
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestPostgresRowSecurityThatHidesNothingIsAccepted(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), "SELECT 1")
	db.super(`CREATE TABLE memos (id int PRIMARY KEY, body text); CREATE PUBLICATION tidewire FOR TABLE memos;
		INSERT INTO memos VALUES (1, 'a'); GRANT SELECT, INSERT, UPDATE, DELETE ON memos TO ` + db.role + `;
		ALTER TABLE memos ENABLE ROW LEVEL SECURITY; CREATE POLICY tenants ON memos USING (body = current_user)`)
	const yaml = `
entities: [{name: memo, from: memos, unfiltered: true, writable: [body]}]
queries:
  - {name: memos, entity: memo, guard: public}
  - {name: total, sql: 'SELECT count(*) AS n FROM memos', unfiltered: true, guard: public}
mutations:
  - {name: add, entity: memo, insert: {id: $id}, guard: public}
  - {name: edit, entity: memo, update: {body: $body}, guard: public}
  - {name: remove, entity: memo, delete: true, guard: public}`
	fix := `CREATE POLICY tidewire ON "public"."memos" TO "` + db.role + `" USING (true)`
	db.doctor(yaml, false, fix)
	db.super(fix)
	db.doctor(yaml, true, "")
	s := serve(t, db.config(yaml), nil)
	memos, total := watch(t, s, "memos", "ann", nil), watch(t, s, "total", "ann", nil)
	memos.wants(firstMemo)
	applyMutation(t, s, "add", "1", `{"id":2}`)
	applyMutation(t, s, "edit", "2", `{"id":2,"body":"b"}`)
	total.wants(`{"n":2}`)
	applyMutation(t, s, "remove", "3", `{"id":1}`)
	memos.wants(`{"body":"b","id":2}`)
}
