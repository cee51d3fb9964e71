package endpoints_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/testenv/app"
)

// The generator has four tables of one form, and every query returns the same columns. Each integer
// is one of a few, so that joins find rows and most writes still concern few statements.
var (
	generatedTables = []string{"ta", "tb", "tc", "td"}
	integerColumns  = []string{"id", "x", "y"}
	spellings       = []string{"red", "Red", "RED ", "réd", "blue", "green", "kiss", "kıſs"}
)

const integers = 9

type generator struct {
	*rand.Rand
	kind       app.Kind
	hasLateral bool
	// These belong to one statement. tableOf has the aliases of tables, which have further columns.
	aliases      int
	tableOf      map[string]string
	commonTables []string
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

// param writes a value between marks, which statement replaces.
func (g *generator) param() string {
	if g.IntN(4) == 0 {
		return strconv.Itoa(g.IntN(integers))
	}
	return fmt.Sprintf("{%d}", g.IntN(integers))
}

var markedParam = regexp.MustCompile(`\{[^}]*\}`)

func (g *generator) statement() (st statement) {
	g.aliases = 0
	g.tableOf, g.commonTables = map[string]string{}, nil
	sql := pick(g, g.plainQuery, g.plainQuery, g.chain, g.anyQuery, g.anyQuery, g.anyQuery)()
	if g.commonTables != nil {
		sql = "WITH " + strings.Join(g.commonTables, ", ") + " " + sql
	}
	st.SQL = markedParam.ReplaceAllStringFunc(sql, func(marked string) string {
		st.Params = append(st.Params, paramOf(strings.Trim(marked, "{}")))
		return "?"
	})
	return st
}

func paramOf(text string) any {
	if n, err := strconv.Atoi(text); err == nil {
		return n
	}
	switch {
	case text == "":
		return nil
	case text == "true", text == "false":
		return text == "true"
	case strings.Contains(text, ","):
		return "{" + text + "}"
	}
	return text
}

func (g *generator) anyQuery() string { return g.query(nil, 2) }

func (g *generator) column(aliases []string) string {
	return pick(g, aliases...) + "." + pick(g, integerColumns...)
}

// query returns a query that may refer to some outer aliases.
func (g *generator) query(outer []string, depth int) string {
	from, own := g.from(outer, depth)
	body := " FROM " + from
	if g.IntN(8) > 0 {
		body += " WHERE " + g.condition(own, outer, depth)
	}
	shown := pick(g, own...)
	id, x, y := shown+".id", shown+".x", g.column(own)
	scalar := func() string {
		inner := g.query(slices.Concat(own, outer), depth-1)
		return fmt.Sprintf("(SELECT sum(q.id + 2 * q.x) FROM (%s) AS q)", inner)
	}
	if !g.hasLateral { // Such a database may not let a derived table see outer names.
		scalar = func() string { return "(" + g.simple("sum(%s.id)", own, outer, depth-1) + ")" }
	}
	list := func(id, x, y, s string) string {
		return fmt.Sprintf("%s AS id, %s AS x, %s AS y, %s AS s", id, x, y, s)
	}
	switch form := g.IntN(14); {
	case form == 0:
		return "SELECT " + list(id, x, y, "'limit'") + body + " ORDER BY 2, 1, 3 LIMIT 2"
	case form == 9: // Without a condition, the limit is certain to leave rows out.
		return "SELECT " + list(id, x, y, "'limit'") + " FROM " + from + " ORDER BY 2, 1, 3 LIMIT 4"
	case form == 10 && depth > 0:
		alias := g.alias()
		where := g.condition([]string{alias}, outer, depth-1)
		return fmt.Sprintf("SELECT * FROM (%s) AS %s WHERE %s", g.query(nil, depth-1), alias, where)
	case form == 1:
		return "SELECT " + list("count(*)", x, "max("+y+")", "'group'") + body + " GROUP BY " + x
	case form == 2:
		return "SELECT " + list("count(*)", "min("+x+")", "max("+y+")", "'total'") + body
	case form == 3:
		return "SELECT DISTINCT " + list(y, x, y, "'distinct'") + body
	case form == 4:
		return "SELECT " + list(id, x, "count(*) OVER ()", "'window'") + body
	case form == 5 && depth > 0:
		other := g.simple("%[1]s.id, %[1]s.x, %[1]s.y, 'union'", nil, outer, depth-1)
		return "SELECT " + list(id, x, y, "'union'") + body + pick(g, " UNION ", " EXCEPT ") + other
	case form == 6 && depth > 0:
		return "SELECT " + list(id, x, scalar(), shown+".s") + body
	case form == 7 && depth > 0:
		beside := "(" + g.simple("max(%s.y)", nil, outer, depth-1) + ")"
		return "SELECT " + list("count(*)", "max("+x+")", beside, "'beside'") + body
	case form == 8 && !strings.Contains(from, "(t"): // SQLite renames the columns of a nested join.
		return "SELECT " + shown + ".*" + body
	}
	return "SELECT " + list(id, x, y, shown+".s") + body
}

// simple returns a query over one table, which is usually correlated with one of near.
func (g *generator) simple(listFormat string, near, outer []string, depth int) string {
	table, alias := g.table()
	where := g.condition([]string{alias}, slices.Concat(near, outer), depth)
	if len(near) > 0 && g.IntN(4) > 0 {
		where = g.column([]string{alias}) + " = " + g.column(near) + pick(g, "", " AND ("+where+")")
	}
	list := fmt.Sprintf(listFormat, alias)
	return fmt.Sprintf("SELECT %s FROM %s AS %s WHERE %s", list, table, alias, where)
}

func (g *generator) alias() string {
	g.aliases++
	return fmt.Sprint("t", g.aliases)
}

func (g *generator) table() (name, alias string) {
	name, alias = pick(g, generatedTables...), g.alias()
	g.tableOf[alias] = name
	return name, alias
}

func (g *generator) from(outer []string, depth int) (sql string, own []string) {
	for i := range pick(g, 1, 1, 2, 2, 3) {
		join := pick(g, "JOIN", "JOIN", "LEFT JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN")
		if join == "FULL JOIN" && g.kind == app.MySQL {
			join = "JOIN"
		}
		isSided := join == "RIGHT JOIN" || join == "FULL JOIN"
		source := pick(g, generatedTables...)
		switch form := g.IntN(6); {
		case form == 0 && depth > 0 && i > 0 && g.hasLateral && !isSided:
			source = "LATERAL (" + g.query(slices.Concat(own, outer), depth-1) + ")"
		case form <= 1 && depth > 0:
			source = g.derived(g.query(nil, depth-1))
		}
		alias := g.alias()
		isTable := slices.Contains(generatedTables, source)
		if isTable {
			g.tableOf[alias] = source
		}
		if i == 0 {
			sql, own = source+" AS "+alias, []string{alias}
			continue
		}
		source += " AS " + alias
		added := []string{alias}
		if isTable && g.IntN(4) == 0 {
			var nested string
			nested, added = g.nestedJoin(alias)
			source = "(" + source + nested + ")"
		}
		on := g.column(added) + " = " + g.column(own)
		own = append(own, added...)
		if g.IntN(3) == 0 && join != "FULL JOIN" {
			on += pick(g, " AND ", " AND ", " OR ") + g.condition(own, nil, depth-1)
		}
		sql += fmt.Sprintf(" %s %s ON %s", join, source, on)
	}
	return sql, own
}

// nestedJoin continues a table with a join that will stand in parentheses.
func (g *generator) nestedJoin(first string) (sql string, aliases []string) {
	second := g.alias()
	aliases = []string{first, second}
	on := g.column(aliases[:1]) + " = " + g.column(aliases[1:]) + pick(g, "", " AND "+g.condition(aliases, nil, -1))
	join := pick(g, "JOIN", "JOIN", "LEFT JOIN", "RIGHT JOIN")
	return fmt.Sprintf(" %s %s AS %s ON %s", join, pick(g, generatedTables...), second, on), aliases
}

func (g *generator) condition(own, outer []string, depth int) string {
	column := g.column(own)
	switch form := g.IntN(29); {
	case form >= 24:
		return g.ormCondition(own, depth)
	case form < 3 && depth >= 0:
		return g.condition(own, outer, depth-1) + " AND " + g.condition(own, outer, depth-1)
	case form < 6 && depth >= 0:
		either := g.condition(own, outer, depth-1) + " OR " + g.condition(own, outer, depth-1)
		return pick(g, either, "("+either+")", "("+either+")", "NOT ("+either+")")
	case form < 8 && depth > 0:
		list := pick(g, "%s.id", "%s.id", "count(%s.id)")
		return pick(g, "", "", "NOT ") + "EXISTS (" + g.simple(list, own, outer, depth-1) + ")"
	case form < 10 && depth > 0:
		inner := g.simple("%s."+pick(g, integerColumns...), nil, slices.Concat(own, outer), depth-1)
		if g.kind != app.MySQL && g.IntN(3) == 0 {
			inner += " ORDER BY 1 LIMIT 2"
		}
		return column + pick(g, " IN (", " IN (", " NOT IN (") + inner + ")"
	case form < 13 && len(outer) > 0:
		return column + " = " + g.column(outer)
	case form == 13:
		return fmt.Sprintf("%s %s (%s, %s)", column, pick(g, "IN", "IN", "NOT IN"), g.param(), g.param())
	case form == 14:
		return pick(g, column+" IS NULL", column+" < "+g.param(), column+" BETWEEN 2 AND "+g.param())
	case form == 15:
		return pick(g, own...) + ".s = {" + pick(g, spellings...) + "}"
	case form == 16:
		return pick(g, "1 = 0", column+" IN (NULL)", column+" = "+g.column(own))
	case form == 17:
		const format = "(%s, %s) IN ((%s, %s), (%s, %s))"
		return fmt.Sprintf(format, column, g.column(own), g.param(), g.param(), g.param(), g.param())
	}
	return column + " = " + g.param()
}

func (g *generator) cell() string {
	if g.IntN(8) == 0 {
		return "NULL"
	}
	return strconv.Itoa(g.IntN(integers))
}

// put replaces the row with an id.
func (g *generator) put(table string, id int) string {
	return fmt.Sprintf("DELETE FROM %[1]s WHERE id = %[2]d; INSERT INTO %[1]s (id, x, y, s, b, n) "+
		"VALUES (%[2]d, %s, %s, '%s', %s, 0)", table, id, g.cell(), g.cell(), pick(g, spellings...), g.truth())
}

func (g *generator) write() string {
	table, id := pick(g, generatedTables...), g.IntN(integers)
	switch g.IntN(15) {
	case 8, 9, 10:
		return fmt.Sprintf("UPDATE %s SET n = n + 1 WHERE id IN (%d, %s)", table, id, g.cell())
	case 11:
		return fmt.Sprintf("UPDATE %s SET b = %s WHERE id = %d", table, g.truth(), id)
	case 12:
		return g.adopt(table, id)
	case 13:
		return g.fillGaps(table)
	case 0, 14:
		return fmt.Sprintf("DELETE FROM %s WHERE id = %d", table, id)
	case 1, 2:
		return g.put(table, id)
	case 3:
		return fmt.Sprintf("UPDATE %s SET s = '%s' WHERE id = %d", table, pick(g, spellings...), id)
	}
	return fmt.Sprintf("UPDATE %s SET %s = %s WHERE id = %d", table, pick(g, "x", "y"), g.cell(), id)
}
