package cli

import (
	"net/url"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv"
)

func TestColumnGrantsAreEnough(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), "SELECT 1")
	db.super(`CREATE TABLE memos (id int PRIMARY KEY, body text, secret text DEFAULT 's'); CREATE PUBLICATION tidewire FOR TABLE memos;
		INSERT INTO memos VALUES (1, 'a'); GRANT SELECT (id, body), INSERT, UPDATE ON memos TO ` + db.role)
	for _, options := range []string{"columns: [secret]", "hide: [secret], visible: secret IS NULL"} {
		db.doctor("entities: [{name: memo, from: memos, "+options+"}]", false, "may not read public.memos.secret")
	}
	db.doctor("entities: [{name: memo, from: memos, hide: [secret], policy: '!has(row.secret)'}]", false, "a policy needs SELECT on all columns")
	const yaml = `
entities: [{name: memo, from: memos, hide: [secret], writable: [body], write: id > 0}]
queries: [{name: memos, entity: memo, guard: public}]
mutations:
  - {name: add, entity: memo, insert: {id: $id, secret: x}, guard: public}
  - {name: edit, entity: memo, update: {body: $body}, guard: public}`
	db.doctor(yaml, true, "")
	s := serve(t, db.config(yaml), nil)
	memos := watch(t, s, "memos", "ann", nil)
	memos.wants(firstMemo)
	applyMutation(t, s, "add", "1", `{"id":2}`)
	applyMutation(t, s, "edit", "2", `{"id":2,"body":"b"}`)
	memos.wants(firstMemo, `{"body":"b","id":2}`)
}

func TestRulesReadTheSchemaOfTheURL(t *testing.T) {
	t.Parallel()
	db := newAppDB(t, testenv.Postgres(t), membershipDDL+"INSERT INTO members VALUES (1, 9, 'ann'); CREATE SCHEMA app; SET search_path = app;"+membershipDDL)
	u := orPanic(url.Parse(db.url))
	u.RawQuery = "sslmode=disable&schema=app"
	db.url = u.String()
	s := serve(t, db.config(membershipYAML(t, "")), nil)
	watch(t, s, "tasks", "bob", nil).wants(`{"id":9,"title":"secret"}`)
	if code, body := tryMutation(t, s, "edit", "1", `{"id":9,"title":"x"}`); code != 410 {
		t.Errorf("a membership in public allowed a write in app: %s", body)
	}
}
