package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// AnalyzeSelect implements [sqlinfo.Analyzer]. The statement becomes a temporary view in a
// transaction that is rolled back, and the catalog says what that view depends on.
func (d *Database) AnalyzeSelect(ctx context.Context, sql string) (*sqlinfo.Select, error) {
	return dbschema.Once(ctx, dbschema.In(ctx, d), "analysis", sql, func() (*sqlinfo.Select, error) { return d.analyzeSelect(ctx, sql) })
}

func (d *Database) analyzeSelect(ctx context.Context, sql string) (*sqlinfo.Select, error) {
	a := &analysis{}
	statement, err := a.run(ctx, d, sql)
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && slices.Contains([]string{"0A", "22", "3F", "42", "54"}, e.Code[:2]) {
		return nil, fmt.Errorf("%w: %s%s", sqlinfo.ErrRejected, e.Message, analysisHints[e.Code])
	} else if errors.Is(err, sqlinfo.ErrRejected) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("postgres: analyze: %w", err)
	}
	oids := slices.Clone(statement.ParamOIDs)
	for _, f := range statement.Fields {
		oids = append(oids, f.DataTypeOID)
	}
	types, err := d.types(ctx, oids)
	if err != nil {
		return nil, err
	}
	for _, oid := range statement.ParamOIDs {
		a.Params = append(a.Params, typeOf(types, oid, row.Locale))
	}
	for _, f := range statement.Fields {
		a.Columns = append(a.Columns, row.Column{Name: f.Name, Type: typeOf(types, f.DataTypeOID, row.Locale)})
	}
	return &a.Select, nil
}

var analysisHints = map[string]string{
	"42P08": "; cast the parameter, or declare its type in input",
	"42P18": "; cast the parameter, or declare its type in input",
	"42501": "; the role needs USAGE on the schemas, and GRANT TEMPORARY ON DATABASE",
}

type analysis struct {
	sqlinfo.Select
	conn  *pgconn.PgConn
	views []uint32 // visited
	trees string   // their parse trees
}

func (a *analysis) run(ctx context.Context, d *Database, sql string) (statement *pgconn.StatementDescription, err error) {
	ctx, cancel := context.WithTimeout(ctx, d.opts.Timeout)
	defer cancel()
	d.custom.declare(sql)
	err = d.withConnection(lanes.Repeatable(ctx), lanes.Read, unreadable, func(conn *pgx.Conn) (err error) {
		*a = analysis{conn: conn.PgConn()}
		statement, err = a.inspect(ctx, d, sql)
		return err
	})
	return statement, err
}

func (a *analysis) inspect(ctx context.Context, d *Database, sql string) (*pgconn.StatementDescription, error) {
	defer func() { _, _ = script(ctx, a.conn, "ROLLBACK") }()
	if _, err := script(ctx, a.conn, d.beginDiscarded("READ WRITE", d.settingCalls(ctx, a.conn)...)); err != nil {
		return nil, err
	}
	if err := a.checkVersion(ctx); err != nil {
		return nil, err
	}
	statement, err := a.conn.Prepare(ctx, "", sqlinfo.Fill(sql, func(i int) string { return "$" + strconv.Itoa(i+1) }), nil)
	if err != nil {
		return nil, err
	}
	types, err := script(ctx, a.conn, `SELECT format_type(t, -1) FROM unnest('`+oidArray(statement.ParamOIDs)+`'::oid[]) WITH ORDINALITY u (t, n) ORDER BY n`)
	if err != nil {
		return nil, err
	}
	sql = sqlinfo.Fill(sql, func(i int) string { return "(NULL::" + types[i][0] + ")" })
	if _, err := a.conn.ExecParams(ctx, "CREATE TEMPORARY VIEW _tidewire_select AS SELECT 1 FROM ("+sql+") AS q", nil, nil, nil, nil).Close(); err != nil {
		return nil, err
	}
	if err := a.view(ctx, "'pg_temp._tidewire_select'::regclass", row.Name{}); err != nil {
		return nil, err
	}
	a.Labels = labelsOf(a.trees)
	if strings.HasPrefix(sql, sqlinfo.WithPlan) {
		if a.Plan, err = explainScans(ctx, a.conn, sql); err != nil {
			return nil, err
		}
	}
	return statement, a.functions(ctx)
}

// newestAnalyzedVersion is the newest major version on which the tests of the analysis run. The
// format of parse trees is not documented, and a field that a later version renames would let a
// statement bypass an entity unnoticed. Raise it together with the version in scripts/test-matrix.
const newestAnalyzedVersion = 18

// checkVersion asks the server each time, because it can be upgraded under a running node.
func (a *analysis) checkVersion(ctx context.Context) error {
	rows, err := script(ctx, a.conn, `SELECT current_setting('server_version_num')::int / 10000`)
	if err != nil {
		return err
	}
	major, err := strconv.Atoi(rows[0][0])
	if err != nil {
		return err
	}
	if major > newestAnalyzedVersion {
		return fmt.Errorf("%w: PostgreSQL %d is newer than %d, the last version on which this Tidewire can check what a statement reads; upgrade Tidewire",
			sqlinfo.ErrRejected, major, newestAnalyzedVersion)
	}
	return nil
}

// viewSQL selects the parse tree of a view and the relations in it. pg_depend has their columns,
// but omits system catalogs, built-in functions and references to whole rows.
const viewSQL = `SELECT ev_action, (SELECT coalesce(json_agg(json_build_object(
		'oid', c.oid::int8, 'schema', nspname, 'table', relname, 'qualified', NOT pg_table_is_visible(c.oid),
		'view', CASE relkind WHEN 'v' THEN 'AS ' || pg_get_viewdef(c.oid) END,
		'present', (SELECT json_agg(attname ORDER BY attnum) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
		'columns', (SELECT json_agg(attname ORDER BY attnum) FROM pg_depend JOIN pg_attribute ON attrelid = refobjid AND attnum = refobjsubid
			WHERE classid = r.tableoid AND objid = r.oid AND refclassid = c.tableoid AND refobjid = c.oid)) ORDER BY nspname, relname), '[]')
	FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid <> ev_class AND relkind <> 'c' AND c.oid IN (
		SELECT m[1]::oid FROM regexp_matches(ev_action::text, ':relid (\d+)', 'g') m
		UNION SELECT refobjid FROM pg_depend WHERE classid = r.tableoid AND objid = r.oid AND refclassid = 'pg_class'::regclass))
FROM pg_rewrite r WHERE ev_type = '1' AND ev_class = `

// view adds the relations of a view, whose OID is given in SQL. The view that stands for the
// statement has no name.
func (a *analysis) view(ctx context.Context, oid string, name row.Name) error {
	rows, err := script(ctx, a.conn, viewSQL+oid)
	if err != nil || len(rows) == 0 {
		return errors.Join(err, errors.New("reading a view's definition failed"))
	}
	var relations []struct {
		sqlinfo.Relation
		OID     uint32
		Present []string
	}
	if err := json.Unmarshal([]byte(rows[0][1]), &relations); err != nil {
		return err
	}
	tree := rows[0][0]
	a.trees += tree
	for _, r := range relations {
		if r.View != "" && !slices.Contains(a.views, r.OID) {
			a.views = append(a.views, r.OID)
			if err := a.view(ctx, oidText(r.OID), r.Name); err != nil {
				return err
			}
		}
		// Bit 7 of the selected columns stands for the whole row.
		r.Whole = regexp.MustCompile(`:relid ` + oidText(r.OID) + ` [^{}]*:selectedCols \(b[ \d]* 7\b`).MatchString(tree)
		a.Mentions = append(a.Mentions, sqlinfo.Mention{Relation: r.Relation, Within: name, Present: r.Present})
		if i := slices.IndexFunc(a.Relations, func(o sqlinfo.Relation) bool { return o.Name == r.Name }); i >= 0 {
			known := &a.Relations[i]
			known.Columns, known.Whole = append(known.Columns, r.Columns...), known.Whole || r.Whole
		} else {
			a.Relations = append(a.Relations, r.Relation)
		}
	}
	return nil
}

var (
	calledFunction = regexp.MustCompile(`:(?:funcid|opfuncid|aggfnoid|winfnoid|tsmhandler) (\d+)`)
	clockKeyword   = regexp.MustCompile(`SQLVALUEFUNCTION :op [0-8] `)
	clockFunction  = regexp.MustCompile(`^(now/0|(statement|transaction)_timestamp/0|age/1)$`)
	// readingFunction matches stable built-in functions that read tables or the server's state.
	readingFunction = regexp.MustCompile(`_to_xml|^pg_|^txid_|^current_setting$`)
)

// isOfTextExtension tests for the C functions of PostgreSQL's own extensions for text, which read
// no tables. Only a superuser can name a library.
const isOfTextExtension = `probin ~ '^([$]libdir/)?(pg_trgm|unaccent|fuzzystrmatch|citext)$'`

// functions classifies the functions that are not immutable, also behind operators and aggregates.
func (a *analysis) functions(ctx context.Context) error {
	oids := "0"
	for _, m := range calledFunction.FindAllStringSubmatch(a.trees, -1) {
		oids += "," + m[1]
	}
	rows, err := script(ctx, a.conn, `SELECT proname, pronargs, provolatile, oid < 16384,
		(SELECT nspname FROM pg_namespace WHERE oid = pronamespace), `+isOfTextExtension+` FROM pg_proc WHERE provolatile <> 'i' AND oid IN (
		SELECT unnest('{`+oids+`}'::oid[]) UNION
		SELECT unnest(ARRAY[aggtransfn, aggfinalfn, aggcombinefn, aggmtransfn, aggminvtransfn, aggmfinalfn]::oid[]) FROM pg_aggregate WHERE aggfnoid::oid IN (`+oids+`)) ORDER BY 1`)
	for _, r := range rows {
		name, builtin := r[0], r[3] == "t"
		if !builtin {
			a.Functions = append(a.Functions, row.Name{Schema: r[4], Table: name})
		}
		switch {
		case r[2] == "v" && builtin:
			a.Volatile = name + "()"
			a.Unrepeatable = a.Volatile
		case r[2] == "v":
			a.Volatile = name + "()"
		case r[5] == "t":
			a.UsesTextExtension = true
		case !builtin || readingFunction.MatchString(name):
			a.Opaque = name + "()"
		case clockFunction.MatchString(name + "/" + r[1]):
			a.Clock = name + "()"
		}
	}
	if clockKeyword.MatchString(a.trees) {
		a.Clock = "the current date or time"
	}
	if strings.Contains(a.trees, ":hasForUpdate true") {
		a.Volatile = "a locking clause"
		a.Unrepeatable = a.Volatile
	}
	return err
}
