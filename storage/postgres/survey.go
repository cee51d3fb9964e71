package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/db/survey"
)

const (
	userSchema   = `n.nspname !~ '^pg_' AND n.nspname NOT IN ('information_schema', '` + keySchema + `')`
	userRelation = `c.relkind IN ('r', 'p', 'v', 'm', 'f') AND NOT c.relispartition AND
		c.relname NOT IN ('tidewire_mutations', 'tidewire_events', 'tidewire_events_lease', 'tidewire_secret', 'tidewire_generations', 'tidewire_deletions', 'tidewire_checkpoints') AND ` + userSchema
)

// clientRoles selects the [survey.Roles] for which a condition over r.oid holds.
func clientRoles(condition string) string {
	return `(SELECT coalesce(sum(bit), 0) FROM clients r WHERE ` + condition + `)`
}

func surveySQL() string {
	const usage = `has_schema_privilege(r.oid, n.oid, 'USAGE') AND `
	granted := func(privilege string) string {
		return clientRoles(usage + `has_column_privilege(r.oid, c.oid, a.attnum, '` + privilege + `')`)
	}
	columns := func(table, numbers string) string {
		return `ARRAY(SELECT (SELECT attname FROM pg_attribute WHERE attrelid = ` + table + ` AND attnum = num) FROM unnest(` + numbers + `) num)`
	}
	const invoker = `(SELECT option_value::bool FROM pg_options_to_table(c.reloptions) WHERE option_name = 'security_invoker')`
	const bypasses = `(r.rolsuper OR r.rolbypassrls OR NOT c.relforcerowsecurity AND pg_has_role(r.oid, c.relowner, 'USAGE'))`
	return `
WITH clients AS MATERIALIZED (SELECT *, (rolname = $1)::int + 2 * (rolname = $2)::int AS bit FROM pg_roles WHERE rolname IN ($1, $2)),
schemas AS MATERIALIZED (SELECT oid, nspname FROM pg_namespace n WHERE ` + userSchema + ` AND (` + isLogSchema + `) IS NOT TRUE)
SELECT json_build_object('roles', ` + clientRoles("true") + `, 'user', current_user,
'enums', ARRAY(SELECT nspname || '.' || typname FROM pg_type JOIN schemas n ON n.oid = typnamespace WHERE typtype = 'e'),
'tables', ARRAY(SELECT json_build_object('schema', n.nspname, 'table', c.relname, 'comment', obj_description(c.oid, 'pg_class'),
	'mayInsert', has_table_privilege(c.oid, 'INSERT'), 'mayUpdate', has_table_privilege(c.oid, 'UPDATE'), 'mayDelete', has_table_privilege(c.oid, 'DELETE'),
	'mayLock', has_any_column_privilege(c.oid, 'UPDATE'), 'mayPublish', ` + mayPublishSQL("$3") + `,
	'columns', (SELECT json_object_agg(attname, json_build_object('type', format_type(atttypid, atttypmod),
			'select', ` + granted("SELECT") + `, 'insert', ` + granted("INSERT") + `, 'update', ` + granted("UPDATE") + `))
		FROM pg_attribute a WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
	'foreignKeys', ARRAY(SELECT json_build_object('schema', (SELECT nspname FROM pg_namespace WHERE oid = f.relnamespace), 'table', f.relname,
			'columns', ` + columns("conrelid", "conkey") + `, 'targets', ` + columns("confrelid", "confkey") + `)
		FROM pg_constraint JOIN pg_class f ON f.oid = confrelid WHERE conrelid = c.oid AND contype = 'f' AND conparentid = 0 ORDER BY conkey, conname),
	'unique', (SELECT json_agg(` + columns("indrelid", "(indkey::int2[])[0:indnkeyatts - 1]") + ` ORDER BY indexrelid) FROM pg_index
		WHERE indrelid = c.oid AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL
		AND NOT EXISTS (SELECT FROM pg_attribute JOIN pg_collation l ON l.oid = attcollation
			WHERE attrelid = indrelid AND attnum = ANY (indkey) AND NOT collisdeterministic)),
	'indexes', (SELECT json_agg(` + columns("indrelid", "(indkey::int2[])[0:indnkeyatts - 1]") + ` ORDER BY indexrelid) FROM pg_index
		WHERE indrelid = c.oid AND indisvalid AND indpred IS NULL AND pg_index_column_has_property(indexrelid, 1, 'orderable')),
	'view', CASE c.relkind WHEN 'v' THEN pg_get_viewdef(c.oid) END,
	'invoker', ` + invoker + `,
	'triggers', ARRAY(SELECT DISTINCT tgfoid::regproc::text FROM pg_trigger WHERE NOT tgisinternal
		AND (tgrelid = c.oid OR c.relkind = 'p' AND pg_partition_root(tgrelid) = c.oid)),
	'firings', ARRAY(SELECT json_build_object('function', tgfoid::regproc::text, 'columns', ` + columns("tgrelid", "tgattr::int2[]") + `,
			'commands', ARRAY(SELECT command FROM (VALUES (4, 'INSERT'), (8, 'DELETE'), (16, 'UPDATE')) e (flag, command) WHERE tgtype & flag <> 0))
		FROM pg_trigger WHERE NOT tgisinternal AND tgenabled <> 'D'
		AND (tgrelid = c.oid OR c.relkind = 'p' AND pg_partition_root(tgrelid) = c.oid) ORDER BY oid),
	'rowSecurity', c.relrowsecurity, 'exempt', ` + clientRoles(bypasses) + `,
	'delete', ` + clientRoles(usage+`has_table_privilege(r.oid, c.oid, 'DELETE')`) + `,
	'bypass', ARRAY(SELECT rolname FROM pg_roles r WHERE c.relrowsecurity AND ` + bypasses + `),
	'grants', (SELECT string_agg(g, ',' ORDER BY g COLLATE "C") FROM (SELECT concat_ws(' ', r.rolname, privilege_type, name) AS g
		FROM (SELECT ''::name, c.relacl UNION ALL SELECT attname, attacl FROM pg_attribute WHERE attrelid = c.oid AND NOT attisdropped) l (name, acl),
			aclexplode(acl) LEFT JOIN pg_roles r ON r.oid = grantee
		WHERE c.relrowsecurity AND privilege_type IN ('SELECT', 'INSERT', 'UPDATE', 'DELETE') AND ` + bypasses + ` IS NOT TRUE) q),
	'policies', ARRAY(SELECT json_build_object('name', polname, 'permissive', polpermissive,
			'command', CASE polcmd WHEN 'r' THEN 'SELECT' WHEN 'a' THEN 'INSERT' WHEN 'w' THEN 'UPDATE' WHEN 'd' THEN 'DELETE' ELSE 'ALL' END,
			'to', coalesce((SELECT string_agg(rolname, ', ' ORDER BY rolname) FROM pg_roles WHERE oid = ANY (polroles)), 'public'),
			'roles', ` + clientRoles(`EXISTS (SELECT FROM unnest(polroles) p WHERE CASE p WHEN 0 THEN true ELSE pg_has_role(r.oid, p, 'USAGE') END)`) + `,
			'using', pg_get_expr(polqual, polrelid), 'check', pg_get_expr(polwithcheck, polrelid))
		FROM pg_policy WHERE polrelid = c.oid ORDER BY polname))
	FROM pg_class c JOIN schemas n ON n.oid = c.relnamespace
	WHERE ` + userRelation + ` AND c.oid NOT IN (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e')
	ORDER BY n.nspname <> 'public', n.nspname, c.relname),
'readGrants', ARRAY(SELECT json_build_object('schema', n.nspname, 'table', c.relname, 'invoker', ` + invoker + `,
		'usage', ` + clientRoles(`has_schema_privilege(r.oid, n.oid, 'USAGE')`) + `,
		'all', ` + clientRoles(`has_table_privilege(r.oid, c.oid, 'SELECT')`) + `,
		'any', ` + clientRoles(`has_any_column_privilege(r.oid, c.oid, 'SELECT')`) + `,
		'columns', CASE WHEN EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attacl IS NOT NULL) THEN
			(SELECT json_object_agg(attname, ` + clientRoles(`has_column_privilege(r.oid, c.oid, a.attnum, 'SELECT')`) + `)
			FROM pg_attribute a WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) END)
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE c.oid >= 16384 AND c.relkind IN ('r', 'p', 'v') AND c.relpersistence <> 't' AND NOT c.relispartition ORDER BY c.oid),
'functions', ARRAY(SELECT json_build_object('schema', n.nspname, 'name', proname, 'language', lanname, 'returns', format_type(prorettype, NULL),
		'body', CASE prosrc WHEN '' THEN substring(pg_get_functiondef(p.oid) FROM '\n((?:RETURN |BEGIN ATOMIC).*)') ELSE prosrc END,
		'args', ARRAY(SELECT proargnames[i] FROM generate_series(1, pronargs) i), 'set', proretset, 'strict', proisstrict, 'modes', proargmodes IS NOT NULL,
		'outputs', ARRAY(SELECT proargnames[i] FROM generate_subscripts(proargmodes, 1) i WHERE proargmodes[i] IN ('o', 't')),
		'definer', CASE WHEN prosecdef THEN pg_get_userbyid(proowner) END, 'settings', proconfig, 'immutable', provolatile = 'i',
		'defaults', pg_get_expr(proargdefaults, 0), 'optional', pronargdefaults,
		'argTypes', ARRAY(SELECT format_type(proargtypes[i], NULL) FROM generate_series(0, pronargs - 1) i),
		'execute', ` + clientRoles(`has_function_privilege(r.oid, p.oid, 'EXECUTE')`) + `)
	FROM pg_proc p JOIN schemas n ON n.oid = pronamespace JOIN pg_language l ON l.oid = prolang
	WHERE prokind = 'f' AND (EXISTS (SELECT FROM pg_policy) OR provolatile = 'i' AND lanname IN ('sql', 'plpgsql'))
	ORDER BY n.nspname, proname, prosrc))`
}

// Survey describes all tables for the tidewire command, and changes nothing. role is the role of
// signed-in users. progress is called after each batch of tables.
func (d *Database) Survey(ctx context.Context, role string, progress func(done, total int)) (*survey.Database, error) {
	return d.survey(ctx, role, sqlrole.DefaultAnonymousRole, progress)
}

// SurveyRoles implements [survey.RoleSurveyor].
func (c policyCatalog) SurveyRoles(ctx context.Context, role, anonymousRole string, progress func(done, total int)) (*survey.Database, error) {
	return c.d.survey(ctx, role, anonymousRole, progress)
}

func (d *Database) survey(ctx context.Context, role, anonymousRole string, progress func(done, total int)) (*survey.Database, error) {
	out := &survey.Database{Engine: row.PostgreSQL}
	rows, err := d.query(ctx, surveySQL(), role, anonymousRole, d.opts.Publication)
	if err == nil {
		err = json.Unmarshal([]byte(rows[0][0]), out)
	}
	if err == nil {
		err = d.surveyNames(ctx, out, role, anonymousRole)
	}
	if err != nil {
		return nil, fmt.Errorf("postgres: catalog: %w", err)
	}
	done := 0
	for batch := range slices.Chunk(out.Tables, 200) {
		var names []row.Name
		for _, t := range batch {
			names = append(names, t.Name)
		}
		described, err := d.describeNamed(ctx, names)
		if err != nil {
			return nil, err
		}
		for _, t := range batch {
			x := described[t.Name]
			if x != nil {
				t.MissingIdentity = x.missingIdentity()
				t.MissingAccess = d.missingAccess(*x, t.MayPublish)
				t.IsPartitioned = x.Kind == "p"
			}
			switch {
			case x == nil:
				t.Problem = "it was dropped"
			case x.Kind == "v" || x.Kind == "m":
				t.Problem = "it is a view: query the tables that it reads"
				t.ViewColumns = x.layout().table.Columns
			case x.unfit() != "":
				t.Problem = x.unfit()
			default:
				t.Def = x.layout().table
				if x.Published == "" && !t.MayPublish {
					t.Publish = d.addToPublication(t.Name)
				}
			}
		}
		done += len(batch)
		progress(done, len(out.Tables))
	}
	return out, nil
}

// missingAccess returns nothing for a table that is unfit for another reason too. Publishing such a
// table could make its updates fail.
func (d *Database) missingAccess(x description, mayPublish bool) (statements []string) {
	statements = x.missingGrants()
	x.Select = true
	x.NoUsage = false
	if x.unfit() != "" {
		return nil
	}
	if x.Published == "" && !mayPublish {
		statements = append(statements, d.addToPublication(x.name()))
	}
	return statements
}

// SchemaVersion returns a text that changes with the tables, their columns and keys, and enums.
func (d *Database) SchemaVersion(ctx context.Context) (string, error) {
	rows, err := d.query(ctx, `SELECT sum(hashtextextended(part, 0)) FROM (
		SELECT (c.oid, nspname, relname, relhasindex, relreplident, attname, a.xmin)::text
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute a ON attrelid = c.oid AND attnum > 0 WHERE `+userRelation+`
		UNION ALL SELECT (oid, enumlabel)::text FROM pg_enum) AS q (part)`)
	if err != nil {
		return "", fmt.Errorf("postgres: catalog: %w", err)
	}
	return rows[0][0], nil
}
