package cli

import "testing"

func TestDoctorAndServeFollowForeignKeys(t *testing.T) {
	const ddl = `
		CREATE TABLE pr (id integer PRIMARY KEY, code text UNIQUE, num integer UNIQUE);
		CREATE TABLE m (org integer NOT NULL, id integer NOT NULL, PRIMARY KEY (org, id));
		CREATE TABLE tk (
			id integer PRIMARY KEY, pr_code text REFERENCES pr (code),
			pr_num integer REFERENCES pr (num), org integer, m_id integer,
			FOREIGN KEY (org, m_id) REFERENCES m (org, id));`
	const declarations = `
entities: [{name: pr, from: pr}, {name: m, from: m}, {name: tk, from: tk}]
queries:
  - {name: a, entity: tk, guard: public, include: {x: {one: pr, by: pr_code}}}
  - {name: b, entity: tk, guard: public, include: {x: {one: pr, by: pr_num}}}
  - {name: c, entity: tk, guard: public, include: {x: {one: m, by: m_id}}}
  - {name: d, entity: m, guard: public, include: {x: {many: tk, by: m_id}}}
`
	onEachEngine(t, func(t *testing.T, engine string) {
		config := newWriteBed(t, engine, ddl).config + declarations
		report, _, _ := tw(t, nil, "doctor", "--verbose", "-c", writeConfig(t, config))
		for _, join := range []string{") by code", ") by num", ") by id, org", ") by m_id, org"} {
			wantInText(t, report, join)
		}
		serve(t, config, nil)
	})
}
