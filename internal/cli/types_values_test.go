//go:build unix

package cli

import "testing"

func TestTypesOfJSONValuesAndSecretColumns(t *testing.T) {
	t.Parallel()
	bed := newWriteBed(t, "sqlite", `CREATE TABLE audits (id text NOT NULL PRIMARY KEY,
			title text NOT NULL, data json, origin json, price json DEFAULT '["$5"]');
		CREATE TABLE users (id integer PRIMARY KEY, name text, password_hash text)`)
	out := mustRun(t, "types", "-c", writeConfig(t, bed.config+`
entities: [{name: audit, from: audits, visible: "TRUE", write: "TRUE", writable: [title, data]}]
queries: [{name: audits, entity: audit, guard: public}]
mutations:
  - name: add
    guard: public
    entity: audit
    input: [{name: n, type: int}]
    insert: {id: $id, title: $title, data: [$title, $n, $extra, $$5], origin: {id: $new.uuid}}
  - {name: rename, guard: public, sql: "UPDATE users SET name = $name RETURNING *"}`))
	wantInText(t, out,
		`{ id: string; title: string; n: number; extra: tw.JsonInput | null }`,
		`data: ["$title","$n","$extra","$$5"]`, `defaults: { price: ["$$5"] }`,
		`{ readonly id: number; readonly name: string | null }`)
	wantNotInText(t, out, "password_hash")
}
