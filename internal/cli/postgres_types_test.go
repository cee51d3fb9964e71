package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tidewire/tidewire/internal/testenv"
)

// typeSamples has a type and two values on each line. They differ in a way that a wrong cast,
// operator or setting would misjudge.
const typeSamples = `bool | t | f
int2 | -32768 | 1
int4 | 2147483647 | 0
int8 | 9007199254740991 | -1
float4 | 0.1 | NaN
float8 | 0.30000000000000004 | 0.3
numeric(10,2) | 1.5 | 1.51
money | 1234 | 12
text | ä "b\ | Z
varchar(3) | ab | abc
char(3) | ab | ac
"char" | a | b
name | a | B
bytea | \x00ff | \x5c
uuid | 00000000-0000-0000-0000-000000000001 | f0000000-0000-0000-0000-000000000001
date | 2026-02-01 | 2026-01-02
timestamp(3) | 2026-02-01 10:00:00.125 | infinity
timestamptz | 2026-02-01 00:00:00+09 | 1880-01-01 00:00:00+00
time(2) | 10:00:00.25 | 10:00
timetz | 10:00 | 10:00+00
interval | -1 2:03:04 | -1 +2:03:04
json | {"a": [1]} | "x"
jsonb | {"a": [1]} | "12"
jsonpath | $.a | $.b
xml | <a/> | <b>c</b>
bit(3) | 101 | 100
varbit(5) | 101 | 1
inet | 127.0.0.1/8 | ::1
cidr | 127.0.0.0/8 | 127.0.0.0/9
macaddr | 02:00:00:00:00:01 | 02:00:00:00:00:02
macaddr8 | 02:00:00:00:00:01 | 02:00:00:00:00:02
point | (1,2) | (0.1,2)
line | {1,2,3} | {1,3,3}
lseg | (0,0),(1,1) | (0,0),(1,2)
box | (0,0),(1,4) | (0,0),(2,2)
path | (0,0),(1,1) | (0,0),(1,1),(2,0)
polygon | (0,0),(1,1),(2,0) | (0,0),(1,2),(2,0)
circle | (0,0),1 | (0,0),2
tsvector | a b | a:1
tsquery | a & b | !a
int4range | [1,2] | [1,3)
int8range | [1,2] | empty
numrange | [1.0,2] | [1,2]
daterange | [01/02/2026,) | [2026-01-02,)
tsrange | [01/02/2026,) | [2026-01-02,)
tstzrange | [2026-01-01 00:00,) | [2026-01-01 00:00+00,)
int4multirange | {[1,2]} | {}
int8multirange | {[1,2]} | {}
nummultirange | {[1,2]} | {}
datemultirange | {[01/02/2026,)} | {}
tsmultirange | {[01/02/2026,)} | {}
tstzmultirange | {[01/02/2026,)} | {}
oid | 1 | 4294967295
tid | (1,2) | (1,3)
xid | 1 | 2
xid8 | 1 | 2
cid | 1 | 2
pg_lsn | 0/1 | 1/0
pg_snapshot | 1:2: | 1:3:2
txid_snapshot | 1:2: | 1:3:2
int2vector | 1 2 | 1
oidvector | 1 2 | 1
refcursor | a | b
aclitem | =r/postgres | =w/postgres
regtype | mood | int4
mood | sad | ok
pair | (1,2026-01-01 00:00) | (1,2026-01-01 00:00+00)
email | Ann@example.com | ann@example.com
citext | Ann | ann
hstore | a=>1 | a=>NULL
ltree | a.b | a
lquery | a.* | *
ltxtquery | a & b | a
cube | (1,2) | (1,3)
seg | 1 .. 2 | 3
query_int | 1&2 | 3
lo | 1 | 2
isbn | 0-00-000000-? | 0-00-000001-?
isbn13 | 0-00-000000-? | 0-00-000001-?
ismn | M-000-00000-? | M-000-00001-?
ismn13 | M-000-00000-? | M-000-00001-?
issn | 0000-001? | 0000-002?
issn13 | 0000-001? | 0000-002?
ean13 | 200000000001? | 200000000002?
upc | 20000000001? | 20000000002?`

// asClient is SQL for a value in the JSON form that clients get.
func asClient(typ, value string) string {
	switch typ {
	case "bool", "int2", "int4", "int8", "float4", "float8", "json", "jsonb", "date", "timestamp(3)":
		return "to_json(" + value + ")"
	case "timestamptz":
		return "to_json((to_json(" + value + " AT TIME ZONE 'UTC') #>> '{}') || 'Z')"
	case "bytea":
		return "to_json(encode(" + value + ", 'base64'))"
	}
	return "CASE num_nulls(" + value + ") WHEN 0 THEN to_json(format('%s', " + value + ")) END"
}

func decoded(text string) (v any) {
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		return text
	}
	return v
}

// Every type is read, replicated, filtered, authorized and written, alone and in an array, and
// whole rows are compared with the database's. The extensions are not on Tidewire's search path.
func TestPostgresIsTheOracleForEveryType(t *testing.T) {
	t.Parallel()
	testenv.Slow(t)
	if _, err := os.Stat("/usr/share/i18n/locales/de_DE"); err != nil {
		testenv.Missing(t, "the source of the locale de_DE")
	}
	pg := testenv.NewServer(t)
	pg.Exec("localedef", "-i", "de_DE", "-f", "UTF-8", "./de_DE.utf8")
	(&appDB{t: t}).as(pg.URL, "CREATE DATABASE app TEMPLATE template0 LOCALE 'de_DE.utf8'")
	db := newAppDB(t, strings.Replace(pg.URL, "/postgres?", "/app?", 1), "CREATE SCHEMA ext")
	for _, name := range strings.Fields("citext hstore ltree cube seg intarray lo isn") {
		db.super("CREATE EXTENSION " + name + " SCHEMA ext")
	}
	for _, setting := range []string{"TimeZone = 'Asia/Tokyo'", "DateStyle = 'German, DMY'", "IntervalStyle = sql_standard", "bytea_output = escape", "extra_float_digits = -3"} {
		db.super("ALTER DATABASE app SET " + setting)
	}
	db.sql("ALTER ROLE CURRENT_USER SET lc_monetary = 'de_DE.utf8'")
	const app = "SET search_path = public, ext; SET DateStyle = ISO; SET extra_float_digits = 1; "
	db.sql(app + "CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TYPE pair AS (n int, at timestamptz); CREATE DOMAIN email AS citext")

	var entities, queries, mutations string
	var checks []func(*running)
	for samples := range slices.Chunk(strings.Split(typeSamples, "\n"), 15) {
		table := fmt.Sprint("t", len(checks))
		var names, columns, shown, sets, conditions []string
		var values [2][]string
		for i, sample := range samples {
			f := strings.Split(sample, " | ")
			typ, c, a := f[0], fmt.Sprint("c", i), fmt.Sprint("a", i)
			names, columns = append(names, c, a), append(columns, c+" "+typ, a+" "+typ+"[]")
			sets = append(sets, c+": $"+c, a+": $"+a)
			shown = append(shown, asClient(typ, c)+" AS "+c, "(SELECT json_agg("+asClient(typ, a+"[i]")+" ORDER BY i) FROM generate_subscripts("+a+", 1) i) AS "+a)
			for k := range values {
				v := "'" + f[k+1] + "'::" + typ
				values[k] = append(values[k], v, "array_append(array_fill("+v+", '{2}'), NULL)")
			}
			array := db.sql(app + "SELECT " + values[0][2*i+1])
			conditions = append(conditions, c+" = '"+f[1]+"'", c+" <> $actor."+c, a+" = '"+strings.ReplaceAll(array, "'", "''")+"'")
			if testenv.Long() {
				conditions = append(conditions, c+" < $actor."+c, c+" IN ('"+f[1]+"', '"+f[2]+"')")
			}
			switch typ {
			case "citext":
				conditions = append(conditions, c+" LIKE 'AN%'", "'ANN' = ANY("+a+")")
			case "char(3)", "mood", "int2":
				conditions = append(conditions, "'"+f[1]+"' = ANY("+a+")", "NOT '"+f[1]+"' = ANY("+a+")")
			case "timestamptz": // and the date
				conditions = append(conditions, fmt.Sprintf("%s = c%d", c, i-2))
			}
		}
		list := strings.Join(names, ", ")
		db.sql(app + fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, %s); INSERT INTO %[1]s VALUES (1, %[3]s), (2, %s); INSERT INTO %[1]s VALUES (3)",
			table, strings.Join(columns, ", "), strings.Join(values[0], ", "), strings.Join(values[1], ", ")))
		oracle := func(where string) string {
			return app + "SELECT coalesce(json_agg(r ORDER BY id), '[]') FROM (SELECT id, " + strings.Join(shown, ", ") + " FROM " + table + " WHERE " + where + ") r"
		}
		rows := decoded(db.sql(oracle("true"))).([]any)
		actor, _ := json.Marshal(rows[0])
		entities += fmt.Sprintf("\n  - {name: %s, from: %[1]s, writable: [%s]}", table, list)
		queries += fmt.Sprintf("\n  - {name: %s, entity: %[1]s, guard: public}", table)
		mutations += fmt.Sprintf("\n  - {name: %s, entity: %[1]s, update: {%s}, guard: public}", table, strings.Join(sets, ", "))
		for _, condition := range conditions {
			key, where := "where", condition
			if before, column, ok := strings.Cut(condition, "$actor."); ok {
				key, where = "visible", before+"(SELECT "+column+" FROM "+table+" WHERE id = 1)"
			}
			want, err := psql(db.url, oracle(where))
			if err != nil { // PostgreSQL has no such comparison
				t.Logf("%s: %v", condition, err)
				continue
			}
			name := fmt.Sprint("q", len(checks))
			queries += fmt.Sprintf("\n  - {name: %s, entity: %s, %s: %q, guard: public}", name, table, key, condition)
			checks = append(checks, func(s *running) {
				code, body := readQuery(t, s, name, "{}", string(actor))
				if code != 200 {
					t.Errorf("%s: %s: %s", table, condition, body)
				} else if d := cmp.Diff(decoded(want), decoded(body).(map[string]any)["rows"]); d != "" {
					t.Errorf("%s: %s (-database +Tidewire):\n%s", table, condition, d)
				}
			})
		}
		checks = append(checks, func(s *running) {
			w := watch(t, s, table, "ann", nil)
			testenv.Eventually(t, "the first rows", w.q.Live)
			for k, identity := range []string{"DEFAULT", "FULL"} {
				db.sql("ALTER TABLE " + table + " REPLICA IDENTITY " + identity)
				rows[k].(map[string]any)["id"] = 3
				input, _ := json.Marshal(rows[k])
				before := w.rows()
				code, body := tryMutation(t, s, table, table+identity, string(input))
				if code != 200 {
					t.Errorf("%s: write: %s", table, body)
					return
				}
				testenv.Eventually(t, "the change", func() bool { return w.rows() != before })
				replicated, _ := json.Marshal(w.q.Rows())
				stored := decoded(db.sql(oracle("true"))).([]any)
				response := decoded(body).(map[string]any)["records"].([]any)[0].(map[string]any)["row"]
				if d := cmp.Diff([]any{stored[2], stored[2], stored}, []any{decoded(string(input)), response, decoded(string(replicated))}); d != "" {
					t.Errorf("%s, identity %s: input, response, live rows (-database +Tidewire):\n%s", table, identity, d)
				}
			}
		})
	}
	if len(checks) < 200 {
		t.Errorf("only %d comparisons", len(checks))
	}
	// Types without a sample: aliases of oid, and internal ones that take no input.
	db.want(`SELECT string_agg(typname, ' ') FROM pg_type WHERE typtype IN ('b', 'r', 'm') AND typarray <> 0
		AND typname !~ '^reg|^gtsvector|^ghstore|_gist$|_gkey$'
		AND oid NOT IN (SELECT atttypid FROM pg_attribute JOIN pg_class c ON c.oid = attrelid WHERE relnamespace = 'public'::regnamespace)`, "")
	s := serve(t, db.config("postgres: {timestamps: local, replication_url: '"+db.admin+"'}\nentities:"+entities+"\nqueries:"+queries+"\nmutations:"+mutations), nil)
	for _, check := range checks {
		check(s)
	}
}
