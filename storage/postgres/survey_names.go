package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"github.com/tidewire/tidewire/internal/db/survey"
)

// namesSQL selects the [survey.Names] and the roles of a database. reset_val is the search path of
// the session, which catalogSettings has replaced.
func namesSQL() string {
	const ofNoExtension = `oid NOT IN (SELECT objid FROM pg_depend WHERE deptype = 'e' AND classid = '%s'::regclass)`
	const hasMore = `EXISTS (SELECT FROM unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) privilege
		WHERE has_schema_privilege(r.oid, c.relnamespace, 'USAGE')
		AND CASE privilege WHEN 'DELETE' THEN has_table_privilege(r.oid, c.oid, privilege) ELSE has_any_column_privilege(r.oid, c.oid, privilege) END
		AND NOT (has_table_privilege(o.oid, c.oid, privilege) AND has_schema_privilege(o.oid, c.relnamespace, 'USAGE')))`
	appliesTo := func(role string) string {
		return `EXISTS (SELECT FROM unnest(polroles) p WHERE CASE p WHEN 0 THEN true ELSE pg_has_role(` + role + `.oid, p, 'USAGE') END)`
	}
	return `
WITH clients AS MATERIALIZED (SELECT *, (rolname = $1)::int + 2 * (rolname = $2)::int AS bit FROM pg_roles WHERE rolname IN ($1, $2)),
schemas AS MATERIALIZED (SELECT oid, nspname FROM pg_namespace n WHERE ` + userSchema + `),
relations AS MATERIALIZED (SELECT c.oid, relnamespace, nspname, relname,
		` + userRelation + ` AND c.` + fmt.Sprintf(ofNoExtension, "pg_class") + ` AS surveyed
	FROM pg_class c JOIN schemas n ON n.oid = relnamespace),
functions AS MATERIALIZED (SELECT p.oid, nspname, proname, proowner, prosecdef FROM pg_proc p JOIN schemas n ON n.oid = pronamespace),
restrictive AS MATERIALIZED (SELECT DISTINCT polroles FROM pg_policy WHERE NOT polpermissive)
SELECT json_build_object('searchPath', (SELECT coalesce(nullif(reset_val, ''), '""') FROM pg_settings WHERE name = 'search_path'),
'clientRoles', ARRAY(SELECT rolname FROM clients ORDER BY bit),
'unusable', (SELECT json_object_agg(nspname, ` + clientRoles(`NOT has_schema_privilege(r.oid, n.oid, 'USAGE')`) + `) FROM schemas n),
'owners', (SELECT json_object_agg(rolname, json_build_object(
		'schemas', ARRAY(SELECT nspname FROM schemas n WHERE NOT has_schema_privilege(o.oid, n.oid, 'USAGE')),
		'tables', ARRAY(SELECT nspname || '.' || relname FROM relations c WHERE CASE WHEN surveyed THEN NOT has_table_privilege(o.oid, c.oid, 'SELECT') END),
		'functions', ARRAY(SELECT nspname || '.' || proname FROM functions f WHERE NOT has_function_privilege(o.oid, f.oid, 'EXECUTE'))))
	FROM pg_roles o WHERE NOT rolsuper AND oid IN (SELECT proowner FROM functions WHERE prosecdef)),
'shadows', ARRAY(SELECT json_build_object('schema', nspname, 'table', relname) FROM relations
	WHERE NOT surveyed AND relname IN (SELECT relname FROM relations WHERE surveyed)),
'builtins', ARRAY(SELECT DISTINCT proname FROM functions WHERE proname IN (SELECT proname FROM pg_proc WHERE pronamespace = 'pg_catalog'::regnamespace)),
'operators', ARRAY(SELECT json_build_object('schema', q.nspname, 'name', oprname, 'functionSchema', f.nspname, 'function', proname)
	FROM (SELECT nspname, oprname, oprcode::oid FROM pg_operator o JOIN schemas n ON n.oid = oprnamespace WHERE o.` + fmt.Sprintf(ofNoExtension, "pg_operator") + `
		UNION ALL SELECT '', '', castfunc FROM pg_cast WHERE oid >= 16384 AND ` + fmt.Sprintf(ofNoExtension, "pg_cast") + `
		UNION ALL SELECT '', '', step FROM (SELECT aggfnoid::oid AS oid, * FROM pg_aggregate) a,
			unnest(ARRAY[aggtransfn, aggfinalfn, aggcombinefn, aggmtransfn, aggminvtransfn, aggmfinalfn]::oid[]) step
			WHERE oid >= 16384 AND step >= 16384 AND ` + fmt.Sprintf(ofNoExtension, "pg_proc") + `) q
	LEFT JOIN functions f ON f.oid = oprcode ORDER BY q.nspname, oprname, proname),
'allRoles', ARRAY(SELECT json_build_object('name', rolname, 'bypasses', rolsuper OR rolbypassrls,
		'inherits', ` + clientRoles(`pg_has_role(o.oid, r.oid, 'USAGE')`) + `,
		'restricted', ` + clientRoles(`EXISTS (SELECT FROM restrictive WHERE `+appliesTo("o")+` AND NOT `+appliesTo("r")+`)`) + `,
		'lacks', CASE WHEN rolbypassrls AND NOT rolsuper THEN ARRAY(SELECT json_build_object('schema', nspname, 'table', relname, 'roles', roles)
			FROM relations c, LATERAL (SELECT CASE WHEN surveyed THEN ` + clientRoles(hasMore) + ` END AS roles) more WHERE roles > 0 ORDER BY nspname, relname) END)
	FROM pg_roles o ORDER BY rolname))`
}

// surveyNames adds to a survey how names are resolved, and the roles that a claim may name.
func (d *Database) surveyNames(ctx context.Context, out *survey.Database, role, anonymousRole string) error {
	rows, err := d.query(ctx, namesSQL(), role, anonymousRole)
	if err != nil {
		return err
	}
	err = json.Unmarshal([]byte(rows[0][0]), out)
	if path, given := d.pooler.settings["search_path"]; given { // A pooled session did not start with it.
		out.SearchPath = cmp.Or(path, `""`)
	}
	return err
}

// searchPathsSQL selects the search paths that ALTER ROLE and ALTER DATABASE have set for Tidewire.
const searchPathsSQL = `SELECT coalesce(string_agg((setdatabase, setrole, setting)::text, ' ' ORDER BY setdatabase, setrole), '')
	FROM pg_db_role_setting, unnest(setconfig) setting WHERE setting LIKE 'search\_path=%'
	AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
	AND setrole IN (0, (SELECT oid FROM pg_roles WHERE rolname = session_user))`

// noteSearchPaths replaces the pooled connections when the result of searchPathsSQL has changed. A
// session keeps the path that it began with, so a policy would otherwise mean one table on an old
// connection and another on a new one.
func (d *Database) noteSearchPaths(paths string) {
	d.mu.Lock()
	changed := d.searchPaths != nil && *d.searchPaths != paths
	d.searchPaths = &paths
	d.mu.Unlock()
	if changed {
		d.pool.Reset()
	}
}
