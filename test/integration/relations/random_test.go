package relations_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// world is a random schema of four tables whose values are so few that any two columns join.
type world struct {
	*rand.Rand
	names   []string
	tables  map[string]*row.Table
	catalog query.Catalog
	rules   map[string]string // the entities' rules, on the alias "self"
	plain   map[string]string // the same in plain SQL
	aliases int

	// reference runs the oracle's SQL. On MySQL it is a session of the application.
	reference *database
	// loose means that the values are texts which the database takes for equal: see [world.spell].
	loose bool
	// timed means that the tables also have the column at, as they do on MySQL.
	timed bool
}

// looseSpellings has texts that differ from others only in padding, case or accent.
var looseSpellings = strings.NewReplacer("'2'", "'1 '", "'3'", "'a'", "'4'", "'A'", "'5'", "'á'")

// spell replaces some values in SQL, if the world is loose.
func (w *world) spell(sql string) string {
	if !w.loose {
		return sql
	}
	return looseSpellings.Replace(sql)
}

// orderBy completes an order with the columns that break its ties. On MySQL they follow its
// direction.
func (w *world) orderBy(order string, ties ...string) string {
	direction := ""
	if strings.HasSuffix(order, " DESC") && w.tables[w.names[0]].Engine == row.MySQL {
		direction = " DESC"
	}
	for _, column := range ties {
		order += ", " + w.exactly(column) + direction
	}
	return " ORDER BY " + order
}

const distinct = 6 // values

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

func newWorld(db *database, r *rand.Rand, prefix string) *world {
	w := &world{Rand: r, tables: map[string]*row.Table{}, reference: db}
	w.rules = map[string]string{}
	w.plain = map[string]string{}
	typ := pick(r, "integer", "bigint", "text")
	if db.Engine() == row.MySQL {
		w.reference = db.asApplication()
		w.timed = true
		w.loose = prefix == "w0" || typ == "text"
	}
	if w.loose {
		typ = "text"
	}
	if w.loose && prefix != "w0" {
		typ += " COLLATE utf8mb4_" + pick(r, "unicode_ci", "general_ci", "bin", "roman_ci")
	}
	for i := range 4 {
		name := fmt.Sprint(prefix, "t", i)
		key := "id"
		if i == 3 {
			key = pick(r, "id", "id, u")
		}
		create := fmt.Sprintf("CREATE TABLE %s (id %s NOT NULL, u %[2]s NOT NULL, a %[2]s, b %[2]s, n integer, PRIMARY KEY (%s))", name, typ, key)
		if w.timed {
			// The comment keeps the fixture from translating the type.
			at := pick(r, "at datetime", "at/**/timestamp NULL")
			create = strings.Replace(create, "PRIMARY", at+", PRIMARY", 1)
		}
		db.exec(create)
		if db.Engine() == row.MySQL && r.IntN(2) == 0 { // An index finds the other spellings too.
			db.exec("CREATE INDEX ON " + name + " (a)")
		}
		if db.Engine() == row.PostgreSQL && r.IntN(2) == 0 {
			db.exec("ALTER TABLE " + name + " REPLICA IDENTITY FULL")
		}
		var rows []string
		for range 10 {
			rows = append(rows, w.insert(r, name))
		}
		db.exec(w.spell(strings.Join(rows, ";")))
		w.names, w.tables[name] = append(w.names, name), db.table(name)
	}
	w.catalog = query.Catalog{
		Table:    func(n row.Name) (*row.Table, error) { return w.tables[n.Table], nil },
		Entities: map[string]query.Visibility{w.names[3]: {From: w.names[3]}},
		Rules:    map[string]query.Rule{"in_" + w.names[3]: {Name: "in_" + w.names[3], Args: []string{"of"}, Where: "EXISTS (SELECT 1 FROM " + w.names[3] + " WHERE a = $of AND u = $actor.id)"}},
	}
	for i, name := range w.names[:3] {
		rule := "(" + w.condition([]string{"self"}, 1, i) + " OR self.u = $actor.id)"
		w.catalog.Entities[name] = query.Visibility{From: name, Visible: strings.ReplaceAll(rule, "self.", name+".")}
		w.rules[name] = rule
		w.plain[name] = w.plainSQL(name, rule, inRule)
	}
	return w
}

func value(r *rand.Rand) string { return fmt.Sprintf("'%d'", r.IntN(distinct)) }

func nullable(r *rand.Rand) string {
	if r.IntN(8) == 0 {
		return "NULL"
	}
	return value(r)
}

func (w *world) insert(r *rand.Rand, table string) string {
	values := fmt.Sprintf("'%d', '%d', %s, %s, %d",
		r.IntN(10), r.IntN(3), nullable(r), nullable(r), r.IntN(100))
	if w.timed { // A wrong zone would put these times on the same side of the present.
		values += pick(r, ", NULL", ", now() - INTERVAL 2 HOUR", ", now() + INTERVAL 2 HOUR")
	}
	return "INSERT INTO " + table + " VALUES (" + values + ") ON CONFLICT DO NOTHING"
}

func (w *world) column(alias string) string { return alias + "." + pick(w.Rand, "id", "a", "b", "u") }

// condition returns a condition on the last alias. It may name the first entities.
func (w *world) condition(scope []string, depth, entities int) string {
	self, not := scope[len(scope)-1], pick(w.Rand, "", "", "NOT ")
	col := w.column(self)
	if depth == 0 {
		tests := []string{self + ".u = $actor.id", col + " = $actor.id", col + " <> " + value(w.Rand), col + " IS NOT NULL", self + ".n < 60", col + " IN ('1', '2', '3')"}
		if w.loose {
			pattern := pick(w.Rand, "'a%'", "'1_'", "'Á'")
			tests = append(tests, col+" = "+value(w.Rand), col+" LIKE "+pattern)
		}
		if w.timed && w.IntN(3) == 0 {
			tests = append(tests, self+".at > $now")
		}
		if len(scope) > 1 {
			tests = append(tests, col+pick(w.Rand, " = ", " = ", " <> ")+w.column(pick(w.Rand, scope[:len(scope)-1]...)))
		}
		return w.spell(pick(w.Rand, tests...))
	}
	switch n := w.IntN(16); {
	case n < 4:
		return not + "(" + w.condition(scope, depth, entities) + pick(w.Rand, " AND ", " OR ") + w.condition(scope, w.IntN(depth), entities) + ")"
	case n < 6 && entities > 0:
		return col + " " + not + "IN VISIBLE " + w.names[w.IntN(entities)]
	case n < 7:
		return not + "in_" + w.names[3] + "(" + col + ")"
	case n < 10:
		inner, rest := w.from(scope, depth, entities)
		return not + "EXISTS (SELECT 1" + rest + pick(w.Rand, "", " AND "+w.column(inner)+" = "+col, " AND "+col+" = "+w.column(inner)) + ")"
	case n < 11:
		_, rest := w.from(scope, depth, entities)
		return "(SELECT count(*)" + rest + ") > 1"
	}
	inner, rest := w.from(scope, depth, entities)
	if w.IntN(6) == 0 {
		other, more := w.from(scope, 1, entities)
		rest += " UNION SELECT " + w.column(other) + more
	}
	return pick(w.Rand, col, col, col, "$actor.id") + " " + not + "IN (SELECT " + w.column(inner) + rest + ")"
}

func (w *world) from(scope []string, depth, entities int) (alias, sql string) {
	w.aliases++
	alias = fmt.Sprint("x", w.aliases)
	sql, scope = " FROM "+pick(w.Rand, w.names...)+" "+alias, append(scope[:len(scope):len(scope)], alias)
	if joined := alias + "j"; w.IntN(4) == 0 {
		sql, scope = sql+" JOIN "+pick(w.Rand, w.names...)+" "+joined+" ON "+w.column(alias)+" = "+w.column(joined), append(scope, joined)
	}
	return alias, sql + " WHERE " + w.condition(scope, depth-1, entities)
}

var visibleCall, memberCall = regexp.MustCompile(`VISIBLE \w+`), regexp.MustCompile(`in_\w+\(([\w.]+)\)`)

// expand rewrites rules and entities as plain SQL, independently of the compiler.
func (w *world) expand(text string) string {
	text = memberCall.ReplaceAllString(text, "EXISTS (SELECT 1 FROM "+w.names[3]+" m WHERE m.a = $1 AND m.u = $$actor.id)")
	return visibleCall.ReplaceAllStringFunc(text, func(call string) string {
		name := strings.TrimPrefix(call, "VISIBLE ")
		return "(SELECT id FROM " + name + " self WHERE " + w.plain[name] + ")"
	})
}

// query compiles a random query.
func (w *world) query(name string) *query.Query {
	for {
		table := pick(w.Rand, w.names...)
		def := query.Definition{Name: name, From: table, Where: w.condition([]string{table}, 1+w.IntN(4)/2+w.IntN(4)/3*2, 3), Order: "n DESC"}
		q, err := query.CompileWith(def, w.tables[table], w.catalog)
		if err == nil || !strings.Contains(err.Error(), "more than") {
			return must(q, err)
		}
	}
}

// pinnedQuery returns a random query whose rule reads only the column a, which its input pins. Its
// actors can therefore share one result. plain is the same query for [world.oracle], with '1' as
// the input.
func (w *world) pinnedQuery(name string) (def, plain query.Definition) {
	for {
		def = w.query(name).Definition
		own := func(column string) string { return def.From + "." + column }
		def.Visible = strings.NewReplacer(own("id"), own("a"), own("u"), own("a"), own("b"), own("a"), own("n < 60"), own("a <> '0'")).Replace(def.Where)
		def.Where = "a = $a"
		if _, err := query.CompileWith(def, w.tables[def.From], w.catalog); err == nil {
			plain = def
			plain.Where = "a = '1'"
			return def, plain
		}
	}
}

// pinnedInput is the input for which [world.pinnedQuery] returns the plain query.
const pinnedInput = `{"a":"1"}`

// oracle returns a definition as plain SQL.
func (w *world) oracle(def query.Definition, actor int) query.Statement {
	where := w.plainSQL(def.From, def.Where, inWhere) + " AND " + w.plainSQL(def.From, def.Visible, inRule)
	sql := "SELECT * FROM " + def.From + " WHERE " + where + w.orderBy("n DESC", "id", "u")
	if def.Limit > 0 {
		sql += fmt.Sprint(" LIMIT ", def.Limit)
	}
	return query.Statement{SQL: strings.ReplaceAll(sql, "$actor.id", fmt.Sprintf("'%d'", actor))}
}

func claimsOf(actor int) string { return fmt.Sprintf(`{"id":"%d"}`, actor) }
