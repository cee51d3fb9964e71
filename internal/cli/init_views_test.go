package cli

import (
	"strings"
	"testing"
)

const viewsToInit = `
	INSERT INTO auth.users VALUES ('00000000-0000-4000-8000-000000000001'), ('00000000-0000-4000-8000-000000000002');
	INSERT INTO profiles SELECT id, CASE WHEN id::text LIKE '%1' THEN 'Ann' ELSE 'Bob' END FROM auth.users;
	ALTER TABLE profiles ADD COLUMN api_token text;
	CREATE VIEW names WITH (security_invoker = on) AS SELECT id, name, json_build_object('n', name) AS details, 'classified' AS secret FROM profiles;
	CREATE VIEW "my ${HOME} $count" WITH (security_invoker) AS SELECT count(*) AS "$n", now() > '2000-01-01' AS late FROM names WHERE id = auth.uid();
	CREATE VIEW everybody AS SELECT id, name FROM profiles;
	CREATE VIEW tokens WITH (security_invoker) AS SELECT id, api_token AS text FROM profiles;
	CREATE VIEW internal WITH (security_invoker) AS SELECT id FROM profiles;
	REVOKE ALL ON internal FROM `

func TestInitOffersViews(t *testing.T) {
	t.Parallel()
	database, roleFlags := largeSchemaOf(t, 3)
	if orPanic(psql(database, "SELECT current_setting('server_version_num')::int >= 150000")) != "t" {
		t.Skip("security_invoker needs PostgreSQL 15")
	}
	orPanic(psql(database, viewsToInit+roleFlags[1]))
	config, out := initProject(t, append(roleFlags, "--database", database)...)
	wantInText(t, out, "Views: 2 declared as queries, 2 suggested in comments.", "skipped  internal: it is a view", "hidden   names: secret",
		"review   everybody: it reads its tables as its owner", "review   tokens: it reads public.profiles, whose column api_token looks secret")
	wantInText(t, mustRun(t, "doctor", "--verbose", "-c", config), `ok    query "names"`, `ok    query "myHomeCount"`)
	wantInText(t, mustRun(t, "types", "-c", config), "export const names = /* @__PURE__ */ defineQuery", "export const myHomeCount = /* @__PURE__ */ defineQuery")

	s := serveProject(t, config, `&guard "false"`, "&guard authenticated", "# - {name: everybody", "- {unfiltered: true, name: everybody")
	ann := token(t, userUUID(1), nil)
	if rows, err := queryOnce(t, s, "names", ann); !strings.Contains(rows, "Ann") || strings.Contains(rows, "Bob") || strings.Contains(rows, "classified") {
		t.Errorf("names = %s, %v, want only Ann, without the secret", rows, err)
	}
	if rows, err := queryOnce(t, s, "myHomeCount", ann); !strings.Contains(rows, `"$n":1`) {
		t.Errorf("myHomeCount = %s, %v, want 1", rows, err)
	}
	if rows, err := queryOnce(t, s, "everybody", ann); !strings.Contains(rows, "Bob") {
		t.Errorf("everybody = %s, %v, want the rows that its owner sees", rows, err)
	}
}
